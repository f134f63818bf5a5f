// Package static serves the queues of static topics, whose older segments may lie on other brokers.
//
// A queue's leader answers all requests for it. It asks the masters of the other segments with lo=false, which names their
// physical queues, so Java and Skylark brokers can share a topic. Consumer offsets are kept with their segment.
package static

import (
	"context"
	"log/slog"
	"sync"

	"skylark/broker/group"
	"skylark/broker/internal/local"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/resets"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/tasks"
	"skylark/broker/offset"
	"skylark/broker/statictopic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/protocol"
	"skylark/internal/wording"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config    *config.Set
	Clock     clock.Clock
	Log       *slog.Logger
	Self      *local.State
	Tasks     *tasks.Group
	Store     Store
	Statics   *statictopic.Manager
	Groups    *group.Manager
	Offsets   *offset.Manager
	Resets    *resets.Table
	Stale     *stale.Table
	Registrar interface {
		Client() *client.Client
		Context() context.Context
		Route(topicName string) (*body.TopicRouteData, error)
	}
}

// Store reads the physical queues of this broker.
type Store interface {
	Get(req *store.GetRequest, res *store.GetResult)
	MinOffset(topic string, queueID int32) store.QueueOffset
	MaxOffset(topic string, queueID int32) store.QueueOffset
	NextOffset(topic string, queueID int32) store.QueueOffset
	EarliestStoreTime(topic string, queueID int32) int64
	SearchByTime(topic string, queueID int32, millis int64, b store.Boundary) (store.QueueOffset, error)
}

const (
	// Limits of the requests that wait for other brokers. They have their own pool, so that two brokers that ask each other
	// keep workers for the answers.
	maxCalls, maxQueuedCalls = 32, 4096
	// routeMillis is how long the route of a topic is reused.
	routeMillis = 1000
)

// Service translates between logical and physical queues.
type Service struct {
	o       Options
	calls   *tasks.Pool
	sealing sync.Mutex
	passing sync.Map // see lockPassing
	copies  sync.Map // by retired queue, the logical offset of a late message's copy that was not confirmed in time

	mu       sync.Mutex
	routes   map[string]*body.TopicRouteData
	kept     map[share]bool // the results of checkKept, which expire with the routes
	routesAt int64
	lines    map[string]*line // by former broker; nil after Close
	// These two may lack any entry, and are cleared every trimInterval.
	commits map[reader]lastCommit
	gates   map[reader]*gate
}

// share is what one broker has of a topic.
type share struct{ topic, broker string }

// reader is a consumer group in a local segment of a queue that has moved. A change of the mapping makes it a new one.
type reader struct {
	segment *statictopic.Segment
	group   string
}

// New returns a service that does no background work before Start.
func New(o Options) *Service {
	return &Service{o: o, calls: tasks.NewPool(maxCalls, maxQueuedCalls), routes: map[string]*body.TopicRouteData{},
		kept: map[share]bool{}, commits: map[reader]lastCommit{}, gates: map[reader]*gate{},
		lines: map[string]*line{}}
}

// Close waits for what Go and share have accepted.
func (svc *Service) Close() {
	svc.calls.Close()
	svc.mu.Lock()
	lines := svc.lines
	svc.lines = nil
	svc.mu.Unlock()
	for _, l := range lines {
		l.calls.Close()
	}
}

var errBusy = refusal.New(codec.RespSystemBusy, "too many requests for static topics wait for other brokers")

// Go runs f, which may wait for other brokers, in the background.
func (svc *Service) Go(f func()) error {
	if !svc.calls.Submit(f) {
		return errBusy
	}
	return nil
}

// Find returns a queue of a mapping, or refuses a client whose route is out of date.
func Find(m *statictopic.Mapping, topic []byte, id int32) (*statictopic.Queue, error) {
	if q := m.Queues[id]; q != nil {
		return q, nil
	}
	return nil, refusal.Newf(codec.RespNotLeaderForQueue, "this broker does not lead queue %d of the static topic %s", id,
		string(topic))
}

// Resolve returns the logical queue that a request names. It is nil if the request needs no translation.
func (svc *Service) Resolve(h *codec.TopicHeader, topic string, id int32) (*statictopic.Queue, error) {
	m := svc.o.Statics.Lookup([]byte(topic))
	if m == nil {
		return nil, nil
	} else if h.Logical != nil && !*h.Logical {
		return nil, svc.CheckSealed(topic, id)
	}
	return Find(m, []byte(topic), id)
}

// IsLocal reports whether a segment is in this broker's store.
func (svc *Service) IsLocal(s *statictopic.Segment) bool {
	return s.BrokerName == svc.o.Config.Snapshot().Broker.BrokerName
}

func (svc *Service) route(topic string) (route *body.TopicRouteData, err error) {
	svc.mu.Lock()
	if now := svc.o.Clock.Millis(); now < svc.routesAt || now-svc.routesAt >= routeMillis {
		clear(svc.routes)
		clear(svc.kept)
		svc.routesAt = now
	}
	route = svc.routes[topic]
	svc.mu.Unlock()
	if route != nil {
		return route, nil
	}
	if route, err = svc.o.Registrar.Route(topic); err == nil {
		svc.mu.Lock()
		defer svc.mu.Unlock()
		svc.routes[topic] = route
	}
	return route, err
}

// call sends a request to the master of a broker that has the topic. It returns the response whatever its code.
func (svc *Service) call(topic, broker string, req *codec.Command) (*codec.Command, error) {
	route, err := svc.route(topic)
	if err != nil {
		return nil, wording.Errorf("route of the static topic %s: %w", topic, err)
	}
	ctx, cancel := context.WithTimeout(svc.o.Registrar.Context(), tasks.Millis(svc.o.Config.Broker().ForwardTimeout))
	defer cancel()
	for _, b := range route.BrokerDatas {
		if addr := b.BrokerAddrs[codec.MasterID]; b.BrokerName == broker && addr != "" {
			return svc.o.Registrar.Client().For(broker).Call(ctx, addr, req)
		}
	}
	return nil, wording.Errorf("%s, which has a part of the static topic %s, has no master", broker, topic)
}

// ask is call for a request that must succeed.
func (svc *Service) ask(topic, broker string, code int, header any) (*codec.Command, error) {
	return svc.request(topic, broker, protocol.NewRequest(code, header))
}

// request is call with a refusal as an error.
func (svc *Service) request(topic, broker string, req *codec.Command) (*codec.Command, error) {
	answer, err := svc.call(topic, broker, req)
	if err != nil {
		return nil, err
	}
	return answer, client.Check(req, answer)
}

// ForLiteField marks a pull that a leader makes for a lite pull consumer. With that consumer's flag, resets would take the
// leader's connection for the consumer's.
const ForLiteField = "skylarkForLitePull"

// Pull reads a segment on another broker. h names the physical queue.
func (svc *Service) Pull(s *statictopic.Segment, h *codec.PullMessageHeader, forLite bool) (*client.PullResult, error) {
	h.Physical, h.BrokerName = true, []byte(s.BrokerName)
	req := protocol.NewPull(*h)
	if forLite {
		req.SetBool(ForLiteField, true)
	}
	answer, err := svc.call(string(h.Topic), s.BrokerName, req)
	if err != nil {
		return nil, err
	}
	got, err := client.ParsePull(answer)
	if err == nil {
		err = segment{Segment: s, svc: svc, topic: string(h.Topic)}.checkKept(got.MaxOffset)
	}
	return got, err
}
