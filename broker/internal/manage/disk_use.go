package manage

import (
	"sort"
	"sync"
	"time"

	"skylark/broker/internal/horizon"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/storeconf"
	"skylark/store"
)

const (
	// usageTimeout is how long a request waits for the store to count its log.
	usageTimeout = time.Second
	// expiryWarning is the earliest warning of a loss. A message must also have had half of its time, or else every group
	// would be warned where the retention is short.
	expiryWarning = 12 * time.Hour
)

// TopicUsage returns the disk use of topics.
func (svc *Service) TopicUsage(names []string) (*insight.Usage, error) {
	if len(names) > insight.MaxUsageTopics {
		return nil, refusal.Newf(codec.RespInvalidParameter, "want at most %d topics", insight.MaxUsageTopics)
	}
	u := &insight.Usage{Topics: map[string]insight.TopicBytes{}}
	u.UncountedBytes = svc.o.Store.TopicBytes(usageTimeout, func(log, archived map[string]int64) {
		for _, name := range names {
			if log[name]+archived[name] > 0 {
				u.Topics[name] = insight.TopicBytes{LogBytes: log[name], ArchiveBytes: archived[name]}
			}
		}
	})
	return u, nil
}

// Expiries returns a function that forecasts when a group begins to lose messages in one of the queues of EachQueue.
func (svc *Service) Expiries() func(insight.Queue) insight.Expiry {
	forecast := sync.OnceValue(svc.o.Store.ForecastDeletion)
	return func(q insight.Queue) insight.Expiry {
		if q.Lag == 0 {
			return insight.Expiry{}
		}
		age := time.Duration(q.LagMillis) * time.Millisecond
		left, cause := forecast()(q.Topic, q.ID, firstNeeded(q), age)
		t := svc.o.Topics.Get(q.Topic)
		if d := svc.o.Horizons.Enforced(t); d > 0 && d-age <= left {
			left, cause = max(d-age, 0), "reserve.time"
		} else if cause == "archive" && t != nil && t.ReserveHours() > 0 { // an inherited one limits only the archives
			cause = "reserve.time"
		}
		if cause == "" {
			return insight.Expiry{}
		}
		return insight.Expiry{Millis: left.Milliseconds(), Cause: cause, Soon: left <= min(age, expiryWarning)}
	}
}

// firstNeeded includes the popped messages that may come again.
func firstNeeded(q insight.Queue) codec.QueueOffset {
	if q.FirstUnacked != nil {
		return min(*q.FirstUnacked, q.Committed)
	}
	return q.Committed
}

// PreviewRetention counts the unread messages that other limits of the log would delete. It may wait for the disk.
func (svc *Service) PreviewRetention(h *insight.RetentionHeader) (*insight.RetentionPreview, error) {
	if h.Hours < 1 || h.MaxBytes < 0 {
		return nil, refusal.Newf(codec.RespInvalidParameter, "hours is %d and maxBytes %d, want at least 1 and 0", h.Hours,
			h.MaxBytes)
	}
	bytes, lost := svc.o.Store.PreviewRetention(storeconf.Hours(h.Hours), h.MaxBytes)
	p := &insight.RetentionPreview{Bytes: bytes}
	if bytes == 0 {
		return p, nil
	}
	byQueue, worst := map[pop.GroupQueue]int64{}, int64(0)
	open, unfinished := svc.o.Pop.Unfinished()
	for _, g := range svc.o.Groups.All() {
		var sum int64
		svc.EachQueue(g.Name, open, func(q insight.Queue) {
			if q.Lag > 0 {
				k, n := pop.GroupQueue{Topic: q.Topic, QueueID: q.ID}, lost(q.Topic, q.ID, firstNeeded(q))
				if n > 0 {
					kept := lost(q.Topic, q.ID, svc.archivedFrom(q, storeconf.Hours(h.Hours)))
					key := pop.GroupQueue{Topic: q.Topic, Group: g.Name, QueueID: q.ID}
					if _, popped := open[key]; popped { // most of them may be finished
						stays := codec.QueueOffset(sort.Search(int(q.End), func(at int) bool {
							return lost(q.Topic, q.ID, codec.QueueOffset(at)) == 0
						}))
						n = unfinished(key, stays-codec.QueueOffset(n), stays-codec.QueueOffset(kept))
					} else {
						n -= kept
					}
				}
				byQueue[k], sum = max(byQueue[k], n), sum+n
			}
		})
		if sum > 0 {
			p.Groups++
		}
		if sum > worst {
			p.Worst, worst = g.Name, sum
		}
	}
	for _, n := range byQueue {
		p.Unread += n
	}
	return p, nil
}

// archivedFrom is the first unread offset that reserve.time would keep beyond a log with that retention, or the queue's end.
func (svc *Service) archivedFrom(q insight.Queue, log time.Duration) codec.QueueOffset {
	if t := svc.o.Topics.Get(q.Topic); t != nil && horizon.Outlasts(svc.o.Config, t, log) {
		since := svc.o.Clock.Millis() - storeconf.Hours(t.ReserveHours()).Milliseconds()
		if at, err := svc.o.Store.SearchByTime(q.Topic, q.ID, since, store.BoundaryLower); err == nil {
			return max(at, firstNeeded(q))
		}
	}
	return q.End
}
