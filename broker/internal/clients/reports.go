package clients

import (
	"cmp"
	"maps"
	"strconv"
	"strings"
	"sync"

	"skylark/broker/conn"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/reactor"
)

// A push consumer's pull names only the version of its filter. If no heartbeat has brought that version, the broker asks the
// client for its subscriptions, because the next heartbeat may be 30 s away.

const (
	// HeartbeatWaitMillis is longer than a client's time between two heartbeats.
	HeartbeatWaitMillis = 40_000
	// MaxDiscoveryMillis is how long a client may take to find a new queue. It needs a route and a rebalance, and sends no
	// heartbeat to a broker that none of its routes names.
	MaxDiscoveryMillis = 120_000
	// silentMillis is how long a client is not asked again after it has given no useful answer.
	silentMillis = 30_000
	// maxReports bounds the groups and topics of one connection that are remembered.
	maxReports = 256
	// maxReportedBytes bounds an expression. A client with a longer one waits for its heartbeat.
	maxReportedBytes = 4096
	// maxUnread bounds the queues of a Report.
	maxUnread = 1024
	// startMillis covers a consumer's start and its first two rebalances.
	startMillis = 45_000
	// pullTimeoutMillis is the client's. A pull that seems older shows that its clock is behind.
	pullTimeoutMillis = 30_000
	// maxPauseMillis is how long a client may stand still between two readings of its clock.
	maxPauseMillis = 2000
)

// reports holds the answers of one connection.
type reports struct {
	mu    sync.Mutex
	table map[groupTopic]*report
}

type groupTopic struct{ group, topic string }

// Report is what a client has answered about one of its subscriptions.
type Report struct {
	// Sub is nil if the client has not named one.
	Sub *conn.Subscription
	// Started is the time of the consumer's creation, in ms, or 0 if the application chooses its offsets.
	Started int64
	// Subscribed takes its place for a broadcasting lite pull consumer.
	Subscribed int64
	// Stored has the offset that it had stored for each queue when it first named that, or -1.
	Stored map[int32]codec.QueueOffset
	// Unread has the queues from which it has got no message since it took them. It is true for those that it took at
	// its start. It may have held and read the others before.
	Unread map[int32]bool
	// Postponed says that the client cannot answer yet. That holds for at most HeartbeatWaitMillis.
	Postponed bool
}

type report struct {
	Report
	waiting        []func() // not empty while the client is being asked
	askFrom        int64    // steady ms
	postponedUntil int64    // steady ms, or 0
}

// Reported returns what a client has answered when it was last asked.
func Reported(c reactor.Conn, group, topic string) (last Report) {
	if s := SessionOf(c); s != nil {
		s.reports.mu.Lock()
		defer s.reports.mu.Unlock()
		if r := s.reports.table[groupTopic{group, topic}]; r != nil {
			last = r.Report
		}
	}
	return last
}

// AskSubscription asks a client for a subscription of at least some version, and calls done when it has answered or
// failed to. It does not wait. If it returns false, it has not asked.
func (svc *Service) AskSubscription(c reactor.Conn, group, topic string, version int64, done func()) bool {
	s := SessionOf(c)
	if s == nil || svc.o.AskSubscriptions == nil {
		return false
	}
	r, first := s.reports.join(groupTopic{group, topic}, clock.Steady(svc.o.Clock), done)
	if first {
		var id string
		if members := svc.members.Get(group); members != nil {
			id = members.IDOf(c)
		}
		svc.o.AskSubscriptions(c, group, id, func(info *body.ConsumerRunningInfo) {
			answer := Report{Postponed: true}
			if info != nil {
				answer = svc.readReport(info, topic, version)
			}
			for _, resume := range s.reports.settle(r, answer, clock.Steady(svc.o.Clock)) {
				resume()
			}
		})
	}
	return r != nil
}

func (svc *Service) readReport(info *body.ConsumerRunningInfo, topic string, version int64) Report {
	r := Report{Unread: map[int32]bool{}, Stored: map[int32]codec.QueueOffset{}}
	for _, sd := range info.SubscriptionSet {
		if sd != nil && sd.Topic == topic && sd.SubVersion >= version &&
			len(sd.SubString)+len(sd.ExpressionType) <= maxReportedBytes {
			sd.TagsSet, sd.CodeSet = nil, nil                      // they follow from the expression
			r.Sub, _ = conn.NewSubscription(cloneSubscription(sd)) // its pulls get the error
		}
	}
	created, _ := strconv.ParseInt(info.Properties[body.RunningConsumerStartTimestamp], 10, 64)
	from, model := info.Properties["consumeFromWhere"], info.Properties["messageModel"] // Go leaves out both
	pushes := info.Properties[body.RunningConsumeType] == string(body.ConsumePassively)
	// A pull consumer of Go may read before its heartbeat, and an orderly one does not show what it has read. Only new queues
	// are worth the risk of repeats.
	early, blind := !pushes && model == "", info.Properties[body.RunningConsumeOrderly] == "true" && from == ""
	if pushes && from != string(body.FromTimestamp) || early {
		r.Started = created
	} else if from == string(body.FromLastOffset) && model == string(body.Broadcasting) && r.Sub != nil {
		r.Subscribed = max(created, r.Sub.Data.SubVersion)
	}
	var pulledAt int64 // its clock's time just now, since a pull has prompted the question
	for mq, q := range info.MQTable {
		here := mq.BrokerName == svc.o.Config.Broker().BrokerName ||
			strings.HasPrefix(mq.BrokerName, codec.LogicalQueueBrokerPrefix)
		if here && mq.Topic == topic && q != nil && !q.Dropped && len(r.Stored) < maxUnread {
			r.Stored[mq.QueueID] = codec.QueueOffset(q.CommitOffset)
			if pulledAt = max(pulledAt, q.LastPullTimestamp); blind || early || isUnread(q) {
				r.Unread[mq.QueueID] = !blind && isUnread(q) && q.LastLockTimestamp-r.Started <= startMillis
			}
		}
	}
	if behind := svc.o.Clock.Millis() - pulledAt; pulledAt > 0 && (behind < 0 || behind > pullTimeoutMillis) {
		if r.Started > 0 {
			r.Started += behind
		} else if r.Subscribed > 0 && behind < 0 { // early 5.x clients do not note their pulls
			r.Subscribed += behind
		}
	}
	return r
}

// Resumes reports whether a first pull continues from an offset that the consumer has stored.
func (r Report) Resumes(id int32, at codec.QueueOffset, maySeek bool) bool {
	return r.Stored[id] > 0 && (!maySeek || r.Stored[id] == at)
}

// LiteStart returns from when on, in ms, a lite pull consumer is owed the messages of a queue, or 0.
func (r Report) LiteStart(id int32, heartbeatAt, now int64) int64 {
	if r.Stored[id] > 0 { // another part of its process has asked for the end
		return 0
	} else if r.Subscribed == 0 {
		return heartbeatAt
	}
	since := max(r.Subscribed, now-MaxDiscoveryMillis)
	return min(since, cmp.Or(heartbeatAt, since))
}

// isUnread relies on the Java and Go clients, which set both times when they take a queue.
func isUnread(q *body.ProcessQueueInfo) bool {
	gap := q.LastLockTimestamp - q.LastConsumeTimestamp
	return q.CachedMsgCount+q.TransactionMsgCount == 0 && q.LastConsumeTimestamp > 0 && 0 <= gap && gap <= maxPauseMillis
}

func (rs *reports) join(key groupTopic, now int64, done func()) (r *report, first bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.table == nil {
		rs.table = map[groupTopic]*report{}
	}
	if rs.table[key] == nil && len(rs.table) < maxReports {
		rs.table[key] = &report{askFrom: now}
	}
	if r = rs.table[key]; r == nil || now < r.askFrom || len(r.waiting) >= maxStarts {
		return nil, false
	}
	r.waiting = append(r.waiting, done)
	return r, len(r.waiting) == 1
}

func (rs *reports) settle(r *report, answer Report, now int64) (waiting []func()) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if answer.Postponed {
		r.postponedUntil = cmp.Or(r.postponedUntil, now+HeartbeatWaitMillis)
		answer.Postponed = now < r.postponedUntil
	} else {
		r.postponedUntil = 0
	}
	if answer.Sub == nil && !answer.Postponed {
		r.askFrom = now + silentMillis
	}
	answer.Sub = cmp.Or(answer.Sub, r.Sub) // an earlier one still holds for its version
	// The first answer counts, since a push consumer stores the offset to which it is led.
	if len(answer.Stored) == 0 || len(r.Stored) >= maxUnread {
		answer.Stored = r.Stored
	} else {
		maps.Copy(answer.Stored, r.Stored)
	}
	r.Report = answer
	waiting, r.waiting = r.waiting, nil
	return waiting
}
