package clients

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"skylark/broker/conn"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/reactor"
)

// The broker asks a consumer for a Report when a request needs a fact that no heartbeat has brought: its filter, its start,
// its limit of retries, or what it has polled.
//
// Apache's Java and Go SDKs always answer, so their silence only means that they are slow. It must never make a broadcaster
// skip messages. Other programs may ignore the question, and must be served all the same.

const (
	// shortTimeout bounds the wait for a client that may never answer.
	shortTimeout = time.Second
	// longTimeout bounds the wait for an SDK. It is shorter than the SDKs' long polls.
	longTimeout = 14 * time.Second
	// silentMillis is how long a client is not asked again after it has given no useful answer.
	silentMillis = 30_000
	// maxReports bounds the groups and topics of one connection that have a report of their own. The further
	// topics of a group share one.
	maxReports = 256
	// goSDKVersion is in every request of Apache's Go SDK.
	goSDKVersion = 317
)

// MayBeSDK reports whether a pull looks like one of Apache's Java or Go SDK. Only a heartbeat tells for certain.
func MayBeSDK(language codec.LanguageCode, version int, h *codec.PullMessageHeader) bool {
	namesFilter := h.SubVersion != 0 || h.SysFlag&codec.PullFlagSubscription != 0
	return h.SuspendTimeoutMillis > longTimeout.Milliseconds() &&
		(language == codec.LanguageJava && namesFilter || isGoSDK(language, version))
}

// IsSDK goes by the client's heartbeat or report, and by MayBeSDK until one is due. RocketMQ's proxy sends neither.
func (s *Session) IsSDK(mayBe bool, clk clock.Clock) bool {
	return mayBe && s.AwaitsHeartbeat(0, clk) || s.sdk.Load()
}

// AwaitsHeartbeat reports whether the client has sent no heartbeat, and none was due yet some ms ago.
func (s *Session) AwaitsHeartbeat(ago int64, clk clock.Clock) bool {
	return s.ClientID.Load() == nil && clock.Steady(clk)-ago-s.opened < HeartbeatWaitMillis
}

func isGoSDK(language codec.LanguageCode, version int) bool {
	return language == codec.LanguageGo && version == goSDKVersion
}

// isSDKHeartbeat knows Java's SDK by the producer that it starts for itself.
func isSDKHeartbeat(cl conn.Client, hb *body.HeartbeatData) bool {
	return isGoSDK(cl.Language, cl.Version) || slices.ContainsFunc(hb.ProducerDataSet, func(p *body.ProducerData) bool {
		return p != nil && p.GroupName == codec.InnerProducerGroup
	})
}

// choosesOffsets reports whether a member that is no lite pull consumer passes offsets and refusals to its application.
func choosesOffsets(members *conn.Consumers, c reactor.Conn) bool {
	if members.Pushes() {
		return false
	}
	client := members.Client(members.IDOf(c))
	return client == nil || client.Language != codec.LanguageGo
}

// Asker calls done once with a consumer's report, and does not wait. The report is nil if the client may still give one, and
// otherwise empty if it gives none.
type Asker func(c reactor.Conn, group, clientID string, timeout time.Duration,
	done func(info *body.ConsumerRunningInfo, timedOut bool))

// Question describes the pull or pop that needs a Report.
type Question struct {
	Conn         reactor.Conn
	Group, Topic string
	QueueID      int32
	// Version is the oldest version of the subscription that will do.
	Version        int64
	MayBeSDK, Lite bool
	// Insists has a client asked again at once although its last answer was too late.
	Insists bool

	millis   int64 // when it arose
	awaited  bool
	repeated bool
	done     func()
}

// reports holds the answers of one connection.
type reports struct {
	mu      sync.Mutex
	table   map[groupTopic]*report // a shared one has no topic
	waiting int                    // in all reports
}

func (rs *reports) find(group, topic string) *report {
	return cmp.Or(rs.table[groupTopic{group, topic}], rs.table[groupTopic{group: group}])
}

type groupTopic struct{ group, topic string }

type report struct {
	Report
	shared         bool       // see maxReports
	waiting        []Question // not empty while the client is being asked
	outdated       bool       // the answer that is under way may be that of a consumer that has stopped
	askFrom        int64      // steady ms
	postponedUntil int64      // steady ms, or 0
}

// Reported returns what a client has answered when it was last asked.
func Reported(c reactor.Conn, group, topic string) (last Report) {
	if s := SessionOf(c); s != nil {
		s.reports.mu.Lock()
		defer s.reports.mu.Unlock()
		if r := s.reports.find(group, topic); r != nil {
			last = r.Report
		}
	}
	return last
}

// forgetReports lets a consumer that starts again on a connection be asked anew.
func forgetReports(c reactor.Conn, group string) {
	if s := SessionOf(c); s != nil {
		s.reports.mu.Lock()
		defer s.reports.mu.Unlock()
		for key, r := range s.reports.table {
			if key.group == group && len(r.waiting) == 0 {
				delete(s.reports.table, key)
			} else if key.group == group {
				r.Report, r.outdated = Report{}, true
			}
		}
	}
}

// Ask calls done when the client has answered or failed to. It does not wait. If it returns false, it has not asked.
func (svc *Service) Ask(q Question, done func()) bool {
	s := SessionOf(q.Conn)
	if s == nil || svc.o.AskSubscriptions == nil {
		return false
	}
	q.millis, q.awaited, q.done = svc.o.Clock.Millis(), svc.isAwaited(s, q), done
	r, first := s.reports.join(q, clock.Steady(svc.o.Clock))
	if first {
		svc.request(s, r, q)
	}
	return r != nil
}

// isAwaited reports whether the client will answer, and could skip messages if it were served without that.
func (svc *Service) isAwaited(s *Session, q Question) bool {
	members := svc.members.Get(q.Group)
	return s.IsSDK(q.MayBeSDK, svc.o.Clock) &&
		(members == nil || members.BroadcastsOn(q.Conn) && (q.Lite || !choosesOffsets(members, q.Conn)))
}

func (svc *Service) request(s *Session, r *report, q Question) {
	id, timeout := "", shortTimeout
	if members := svc.members.Get(q.Group); members != nil {
		id = members.IDOf(q.Conn)
	}
	if svc.isAwaited(s, q) {
		timeout = longTimeout
	}
	svc.o.AskSubscriptions(q.Conn, q.Group, id, timeout, func(info *body.ConsumerRunningInfo, timedOut bool) {
		answer, awaited := Report{Postponed: true}, svc.isAwaited(s, q) // its heartbeat may have come meanwhile
		if timedOut && !awaited {
			answer = Report{hurried: true}
		} else if info != nil {
			answer = svc.readReport(info, q, r.shared)
		}
		if awaited && s.ClientID.Load() == nil && max(answer.Started, answer.Subscribed) > 0 {
			s.sdk.Store(true)
		}
		if answer.Sub != nil && svc.isNewFilter(q.Conn, q.Group, answer.Sub) {
			svc.o.WakePulls(q.Conn, q.Group, []*conn.Subscription{answer.Sub})
		}
		answered, next := s.reports.settle(r, answer, awaited, clock.Steady(svc.o.Clock))
		for _, a := range answered {
			a.done()
		}
		if next != nil {
			svc.request(s, r, *next)
		}
	})
}

func (rs *reports) join(q Question, now int64) (r *report, first bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.table == nil {
		rs.table = map[groupTopic]*report{}
	}
	if r = rs.find(q.Group, q.Topic); r == nil && len(rs.table) < maxReports {
		r = &report{askFrom: now}
		rs.table[groupTopic{q.Group, q.Topic}] = r
	} else if r == nil && len(rs.table) < maxReports+conn.MaxGroupsPerConn {
		r = &report{askFrom: now, shared: true}
		rs.table[groupTopic{group: q.Group}] = r
	}
	if r == nil || now < r.askFrom && !(r.hurried && (q.awaited || q.Insists)) {
		return nil, false
	} else if len(r.waiting) > 0 && rs.waiting >= maxQueues {
		r.Postponed = true // until the answer that is under way
		return nil, false
	}
	r.waiting, rs.waiting = append(r.waiting, q), rs.waiting+1
	return r, len(r.waiting) == 1
}

// settle stores an answer. If next is not nil, the client must be asked again.
func (rs *reports) settle(r *report, answer Report, awaited bool, now int64) (answered []Question, next *Question) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r.outdated {
		answer, r.outdated, r.postponedUntil = Report{Postponed: true}, false, 0
	} else if answer.Postponed {
		r.postponedUntil = cmp.Or(r.postponedUntil, now+HeartbeatWaitMillis)
		answer.Postponed = now < r.postponedUntil
		answer.overdue = !answer.Postponed && awaited
	} else {
		r.postponedUntil = 0
	}
	if r.askFrom = now; answer.Sub == nil && !answer.Postponed {
		r.askFrom = now + silentMillis
	}
	var open []Question
	for _, q := range r.waiting {
		_, listed := answer.Stored[q.QueueID] // it may have taken the queue after it wrote the answer
		if !q.repeated && (!listed && !answer.partial && answer.Started > 0 || answer.hurried && q.awaited) {
			q.repeated = true
			open, next = append(open, q), &q
		} else {
			answered = append(answered, q)
		}
	}
	answer.Sub = cmp.Or(answer.Sub, r.Sub) // an earlier one still holds for its version
	answer.RetryLimit = cmp.Or(answer.RetryLimit, r.RetryLimit)
	// The first answer counts, since a push consumer stores the offset to which it is led.
	if len(answer.Stored) == 0 || len(r.Stored) >= maxUnread {
		answer.Stored = r.Stored
	} else {
		maps.Copy(answer.Stored, r.Stored)
	}
	r.Report, r.waiting, rs.waiting = answer, open, rs.waiting-len(answered)
	return answered, next
}
