package relay

import (
	"cmp"
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/reqbody"
	"skylark/internal/shared/resperr"
	"skylark/proxy/internal/upstream"
)

// A consumer keeps its offsets when it reconnects, and they may be those of a broker that this proxy has never heard of. So
// before the proxy passes on its first pull or commit without a broker name, it asks the consumer whose queues it holds.
// The offsets of queues that it takes later come through this proxy, for which upstream.OnlyHolder accounts.

const (
	// questionTimeout is shorter than the 3 s for which clients wait for a commit.
	questionTimeout = 2 * time.Second
	// questionPause is the least time between two questions about one group, unless the first heartbeat comes between.
	questionPause = time.Second
	// These bound what a client makes the proxy keep.
	maxBrokerNameBytes, maxClientIDBytes = 255, 4096
	// goClientVersion is what Apache's Go client announces.
	goClientVersion = 317
)

var errHoldingsUnknown = resperr.New(codec.RespServiceNotAvailable,
	"the request has no field bname, and the consumer has not yet told the proxy which queues it holds; try again")

// holdings is what the consumers of a connection have answered.
type holdings struct {
	queue    queue // of the requests that wait for an answer
	clientID atomic.Pointer[string]

	mu      sync.Mutex
	byGroup map[uint64]*holding // by the hash of the name
	size    int                 // the groups and topics in byGroup
}

// holding is one answer. It is never modified once it is stored.
type holding struct {
	first, at time.Duration       // by uptime: when the first and this question ended
	owed      bool                // the consumer has not answered, but will
	early     bool                // it was asked before its first heartbeat
	pushes    bool                // it lists all its queues, and repeats its commits
	brokers   map[uint64][]string // by the hash of a topic; two at most
}

// positionOf returns the hashes of the group and the topic of a pull or a commit. Clients since 5.0 name their brokers.
func positionOf(r *request) (group, topic uint64, ok bool) {
	if r.cmd.Version >= codec.Version500 {
		return 0, 0, false
	}
	switch h := r.args.(type) {
	case *codec.PullMessageHeader:
		return maphash.Bytes(groupSeed, h.ConsumerGroup), maphash.Bytes(groupSeed, h.Topic), true
	case *codec.UpdateConsumerOffsetRequestHeader:
		return maphash.String(groupSeed, h.ConsumerGroup), maphash.String(groupSeed, h.Topic), true
	}
	return 0, 0, false
}

func (hs *holdings) of(group uint64) *holding {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.byGroup[group]
}

func (hs *holdings) store(group uint64, h *holding) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if old := hs.byGroup[group]; old != nil {
		hs.size -= 1 + len(old.brokers)
	}
	if hs.size += 1 + len(h.brokers); hs.byGroup == nil || hs.size > 2*maxRemembered {
		hs.byGroup, hs.size = map[uint64]*holding{}, 1+len(h.brokers)
	}
	hs.byGroup[group] = h
}

// refusal returns an error if the consumer may hold a queue of the topic at another broker.
func (h *holding) refusal(c *upstream.Cluster, topic uint64, broker string) error {
	if h.owed {
		return errHoldingsUnknown
	}
	for _, held := range h.brokers[topic] {
		if !c.SameBroker(held, broker) {
			return resperr.Newf(codec.RespServiceNotAvailable,
				"the request has no field bname, and the consumer still holds a queue of broker %s", held)
		}
	}
	return nil
}

// mayPass reports whether a request that names no broker can go to the inferred one without a question. It does not wait.
func (s *session) mayPass(r *request, broker string) bool {
	group, topic, ok := positionOf(r)
	if !ok {
		return true
	}
	h := s.held.of(group)
	return h != nil && r.arrived > h.at && s.held.queue.idle() && h.refusal(s.cluster, topic, broker) == nil
}

// passIfHeld runs in s.held.queue, for a request that mayPass has stopped.
func (s *session) passIfHeld(r *request, broker string) {
	group, topic, _ := positionOf(r)
	h := s.held.of(group)
	due := h != nil && (r.arrived > h.at+questionPause || h.early && s.held.clientID.Load() != nil)
	if h == nil || due && h.refusal(s.cluster, topic, broker) != nil {
		_, _ = s.cluster.Addr(s.ctx, broker) // a proxy that has just started lists the brokers
		h = s.askHolding(r, h)
		s.held.store(group, h)
	}
	pull, isPull := r.args.(*codec.PullMessageHeader)
	commits := !isPull || pull.SysFlag&codec.PullFlagCommitOffset != 0 // else it can skip nothing
	switch err := h.refusal(s.cluster, topic, broker); {
	case err != nil && (commits || !h.owed):
		r.finish(nil, err)
	case !commits || !h.pushes || r.arrived > h.at:
		s.pass(r, broker)
	case isPull: // this and the next may be for a queue that the consumer gave up before it answered
		r.notePoll(uptime())
		r.finish(r.noMessages("the proxy has asked for the consumer's queues"), nil)
	default:
		r.finish(nil, errHoldingsUnknown)
	}
}

// askHolding asks the consumer that has sent a request. last is its previous answer, or nil.
func (s *session) askHolding(r *request, last *holding) *holding {
	// Java's clients ignore the id. The Go client refuses any but its own, which only a heartbeat tells.
	id := s.held.clientID.Load()
	resp, err := s.server.rpc.Call(s.ctx, s.conn, protocol.NewRequest(codec.ReqGetConsumerRunningInfo,
		&codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: r.cmd.Get("consumerGroup"),
			ClientID: *cmp.Or(id, new("any"))}), questionTimeout)
	h := &holding{at: uptime(), early: id == nil, brokers: map[uint64][]string{}}
	if h.first = h.at; last != nil {
		h.first = last.first
	}
	var info body.ConsumerRunningInfo
	if err != nil || resp.Code != codec.RespSuccess || len(resp.Body) == 0 || reqbody.Decode(resp.Body, &info) != nil {
		// Other clients may never answer. The wait for a heartbeat is not worth it in a cluster that has one broker name.
		isGo := r.cmd.Language == codec.LanguageGo && r.cmd.Version == goClientVersion
		h.owed = h.at-h.first < upstream.RouteGrace && (last != nil || isGo && !s.cluster.RemembersOneBroker())
		return h
	}
	h.pushes = info.Properties[body.RunningConsumeType] == string(body.ConsumePassively)
	for q := range info.MQTable {
		topic := maphash.String(groupSeed, q.Topic)
		if known := h.brokers[topic]; len(h.brokers) < maxRemembered && !isLogical(q.BrokerName) &&
			(known == nil || len(known) == 1 && known[0] != q.BrokerName) {
			h.brokers[topic] = append(known, strings.Clone(q.BrokerName[:min(len(q.BrokerName), maxBrokerNameBytes)]))
		}
	}
	return h
}
