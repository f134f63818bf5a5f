package clients

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"skylark/broker/conn"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor"
)

const (
	// HeartbeatWaitMillis is longer than a client's time between two heartbeats.
	HeartbeatWaitMillis = 40_000
	// maxDiscoveryMillis is how long a client may take to find a new queue. It needs a route and a rebalance, and sends no
	// heartbeat to a broker that none of its routes names.
	maxDiscoveryMillis = 120_000
	// maxReportedBytes bounds an expression. A client with a longer one waits for its heartbeat.
	maxReportedBytes = 4096
	// maxUnread bounds the queues of a Report.
	maxUnread = 1024
	// startMillis covers a consumer's start and its first two rebalances.
	startMillis = 45_000
	// maxPullAgeMillis is longer than a client waits before it pulls again. An older pull shows that its clock is behind.
	maxPullAgeMillis = 40_000
	// maxPauseMillis is how long a client may stand still between two readings of its clock.
	maxPauseMillis = 2000
	// DefaultRetryLimit is the maxReconsumeTimes of a push consumer that has not set it.
	DefaultRetryLimit = 16
)

// Report is what a client has answered about one of its subscriptions.
type Report struct {
	// Sub is nil if the client has not named one.
	Sub *conn.Subscription
	// Started is the time of the consumer's creation, in ms, or 0 if the application chooses its offsets.
	Started int64
	// Subscribed takes its place for a broadcasting lite pull consumer.
	Subscribed int64
	// RetryLimit is the consumer's maxReconsumeTimes, or nil until it has named that.
	RetryLimit *int32
	// Stored has the offset that it had stored for each queue when it first named that, or -1.
	Stored map[int32]codec.QueueOffset
	// LacksFile says that it has no offset in the topic, not even in a queue that its client id must have read before.
	LacksFile bool
	// Unread has the queues from which it has got no message since it took them. It is true for those that it took at
	// its start. It may have held and read the others before.
	Unread map[int32]bool
	// cachedFrom has the first offset that waits in the client for each listed queue, or the highest if none does.
	cachedFrom map[int32]codec.QueueOffset
	// partial says that Stored and Unread had no room for all queues. Each may then be unread.
	partial bool
	// Postponed says that the client cannot answer yet. That holds for at most HeartbeatWaitMillis.
	Postponed bool
	// Declined says that the client has answered without any subscription, which a running SDK does not.
	Declined bool
	// overdue says that an SDK has not answered in that time. It then gets all that it could be owed.
	overdue bool
	// hurried says that the client was not taken for an SDK, and has not answered in time. It may still prove to be one.
	hurried bool
}

// readReport leaves out what differs between topics if the report is shared.
func (svc *Service) readReport(info *body.ConsumerRunningInfo, asked Question, shared bool) Report {
	r := Report{Unread: map[int32]bool{}, Stored: map[int32]codec.QueueOffset{}, partial: shared,
		cachedFrom: map[int32]codec.QueueOffset{}}
	r.Declined, r.RetryLimit = len(info.SubscriptionSet) == 0, retryLimitOf(info)
	var version int64
	for _, sd := range info.SubscriptionSet {
		if !shared && sd != nil && sd.Topic == asked.Topic && sd.SubVersion >= asked.Version &&
			len(sd.SubString)+len(sd.ExpressionType) <= maxReportedBytes {
			sd.TagsSet, sd.CodeSet = nil, nil                      // they follow from the expression
			r.Sub, _ = conn.NewSubscription(cloneSubscription(sd)) // its pulls get the error
			version = sd.SubVersion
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
	} else if from == string(body.FromLastOffset) && model == string(body.Broadcasting) && len(info.SubscriptionSet) > 0 {
		r.Subscribed = max(created, version)
	}
	hasOffset := false
	for mq, q := range info.MQTable {
		if mq.Topic != asked.Topic || q == nil || q.Dropped {
			continue
		}
		hasOffset = hasOffset || q.CommitOffset >= 0
		if r.LacksFile = !hasOffset && (r.LacksFile || svc.mustHaveRead(asked, mq)); !svc.isHere(mq) {
			continue
		}
		if mq.QueueID == asked.QueueID && q.LastPullTimestamp > 0 {
			r.adjustClock(asked.millis - q.LastPullTimestamp)
		}
		if r.partial = shared || len(r.Stored) >= maxUnread; !r.partial {
			r.Stored[mq.QueueID], r.cachedFrom[mq.QueueID] = codec.QueueOffset(q.CommitOffset), math.MaxInt64
			if q.CachedMsgCount > 0 {
				r.cachedFrom[mq.QueueID] = codec.QueueOffset(q.CachedMsgMinOffset)
			}
			if blind || early || isUnread(q) {
				r.Unread[mq.QueueID] = !blind && isUnread(q) && q.LastLockTimestamp-created <= startMillis
			}
		}
	}
	return r
}

func (svc *Service) isHere(mq body.MessageQueue) bool {
	return mq.BrokerName == svc.o.Config.Broker().BrokerName ||
		strings.HasPrefix(mq.BrokerName, codec.LogicalQueueBrokerPrefix)
}

// mustHaveRead reports whether an earlier run with the same client id would have left an offset in a queue.
func (svc *Service) mustHaveRead(asked Question, mq body.MessageQueue) bool {
	id := SessionOf(asked.Conn).ClientID.Load()
	if id == nil {
		return false
	}
	r := stale.Reader{Group: asked.Group, ClientID: *id, Topic: mq.Topic, QueueID: mq.QueueID}
	return svc.o.Stale.IdleSince(r.BeforeTopic()) == 0 && (!svc.isHere(mq) || svc.o.Stale.IdleSince(r) == 0)
}

func retryLimitOf(info *body.ConsumerRunningInfo) *int32 {
	switch n, err := strconv.ParseInt(info.Properties["maxReconsumeTimes"], 10, 32); {
	case err != nil:
		return nil
	case n == -1:
		return new(int32(DefaultRetryLimit))
	default:
		return new(max(int32(n), 0))
	}
}

// adjustClock converts the client's times, given the apparent age in ms of its pull.
func (r *Report) adjustClock(age int64) {
	if r.Started > 0 {
		r.Started += min(age, 0) + max(age-maxPullAgeMillis, 0)
	} else if r.Subscribed > 0 { // early 5.x clients do not note their pulls
		r.Subscribed += min(age, 0)
	}
}

// Resumes reports whether a first pull may continue from an offset that the consumer has stored.
func (r Report) Resumes(id int32, at codec.QueueOffset, maySeek bool) bool {
	stored, listed := r.Stored[id]
	return stored > 0 && (!maySeek || stored == at) || r.partial && !listed && !maySeek || r.overdue
}

// Start returns from when on a consumer is owed the messages of a queue: from its creation, if it has got none of them.
// It may have the offset from another broker or connection, so only the client knows.
func (r Report) Start(id int32, pull FirstPull) (s Start) {
	if r.overdue {
		return Start{Since: pull.Horizon}
	}
	atStart, unread := r.Unread[id]
	// A consumer that was served unchecked may have read only what follows a gap.
	if pull.Unchecked && (pull.AtEnd || r.Started >= pull.Horizon) ||
		r.partial && (pull.AtEnd || r.Started+startMillis >= pull.Horizon) {
		atStart, unread = true, true
	}
	if r.Started > 0 && (unread || r.partial) {
		if s.SinceIfNew = max(r.Started, pull.Horizon); atStart || pull.AtEnd && !pull.Added {
			s.Since = s.SinceIfNew
		}
	}
	return s
}

// LiteStart returns from when on, in ms, a lite pull consumer is owed the messages of a queue, or 0.
func (r Report) LiteStart(id int32, heartbeatAt, firstPullAt int64) int64 {
	if r.Stored[id] > 0 { // another part of its process has asked for the end
		return 0
	} else if r.Subscribed == 0 && !r.overdue {
		return heartbeatAt
	}
	since := max(r.Subscribed, firstPullAt-maxDiscoveryMillis)
	return min(since, cmp.Or(heartbeatAt, since))
}

// HasPolled reports whether a client's last answer shows that no message before an offset waits in it. Those of Java before
// 5.1.1 show nothing.
func HasPolled(c reactor.Conn, group, topic string, id int32, before codec.QueueOffset) bool {
	from, listed := Reported(c, group, topic).cachedFrom[id]
	return listed && from >= before
}

// isUnread relies on the Java and Go clients, which set both times when they take a queue.
func isUnread(q *body.ProcessQueueInfo) bool {
	gap := q.LastLockTimestamp - q.LastConsumeTimestamp
	return q.CachedMsgCount+q.TransactionMsgCount == 0 && q.LastConsumeTimestamp > 0 && 0 <= gap && gap <= maxPauseMillis
}
