package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// RocketMQ and earlier releases neither list nor serve the queues that were removed from a topic, but they tell the offsets
// of any queue. So a mirror searches for those that it has never seen, and reports them. A quick search looks a
// short way past the queues of all topics at once. A sweep, in sweep.go, looks far past those of one topic.

const (
	// A quick search ends after a run of unused queues. RocketMQ allocates each queue that it is asked about, so the topics
	// share probeBudget, which sets the length of the run. It is small enough for a promotion to wait for a distant source.
	probeBudget, minUnusedRun, maxUnusedRun = 1024, 4, 256
	// consumerProbeBudget is for a source that shows no version of its topics, and is therefore searched more often.
	consumerProbeBudget = 256
	// searchInterval is for delayed and transactional messages, which can reach a queue long after its removal.
	searchInterval = 10 * time.Minute
)

// removedQueues is the result of the last search.
type removedQueues struct {
	searchedAt time.Time
	version    body.DataVersion
	// needed has, by topic, the number of queues up to the last one with messages.
	needed  map[string]int32
	failure error
	drained bool             // see noteDrained
	swept   map[string]sweep // the last one of each topic
	// sweptAt is when any topic was last swept, and sweepTook how long the sweeps of this round took.
	sweptAt   time.Time
	sweepTook time.Duration
}

// inheritRemoved returns what earlier runners have found. A retired source was swept, and need not wait for the repetition.
func inheritRemoved(rec *record) removedQueues {
	q := removedQueues{drained: rec.Retired, needed: map[string]int32{}, swept: map[string]sweep{}}
	for name, t := range rec.topics {
		if t.Needed > 0 {
			q.needed[name] = t.Needed
		}
		if rec.Retired {
			q.swept[name] = sweep{}
		}
	}
	return q
}

// setNeeded stores the finds, so that their alarm outlasts a restart.
func (r *runner) setNeeded(needed map[string]int32) error {
	r.removed.needed = needed
	var changed []string
	for name, t := range r.record().topics {
		if t.Needed != needed[name] {
			changed = append(changed, name)
		}
	}
	if changed == nil {
		return nil
	}
	return r.editTopics(changed, func(name string, t *topicState) { t.Needed = needed[name] })
}

func (r *runner) removedWarnings(s *survey) (list []string) {
	q := &r.removed
	for _, name := range slices.Sorted(maps.Keys(q.needed)) {
		list = append(list, fmt.Sprintf("topic %s has messages in removed queues; give it %d read queues at the source, "+
			"so that they can be copied", name, q.needed[name]))
	}
	if q.failure != nil {
		list = append(list, "keep the source until its removed queues can be checked for messages: "+q.failure.Error())
	} else if n := len(r.unswept(s)); n > 0 {
		list = append(list, fmt.Sprintf("%d topics are still to be searched for removed queues", n))
	}
	return list
}

// noteDrained orders the final search when the source's last waiting message has come due. drained says that no copy of one
// is left, and level that all copies are here.
func (q *removedQueues) noteDrained(drained, level bool) {
	if drained = drained && (level || q.drained); drained && !q.drained {
		q.searchedAt = time.Time{}
		clear(q.swept)
	}
	q.drained = drained
}

// noneRemoved reports whether the final search has ended, or failed, without a find.
func (r *runner) noneRemoved(s *survey) bool {
	q := &r.removed
	ended := (r.record().Retired || !q.searchedAt.IsZero()) && (q.failure != nil || len(r.unswept(s)) == 0)
	return s.catalog.listsRemoved() || len(q.needed) == 0 && ended
}

// knownQueues returns the number of queues of each topic that is copied.
func (r *runner) knownQueues(s *survey) map[string]int32 {
	known := map[string]int32{}
	for name, t := range r.record().topics {
		if c := s.catalog.topics[name]; c != nil && t.ordinary() && t.copies() {
			known[name] = max(c.ReadQueueNums, c.WriteQueueNums, int32(len(t.Queues)))
		}
	}
	return known
}

// highest raises the counts of a to those of b, and returns a.
func highest(a, b map[string]int32) map[string]int32 {
	for name, count := range b {
		a[name] = max(a[name], count)
	}
	return a
}

// listsRemoved reports whether the source fills MirrorList.Stored, as every one does that can forward.
func (c *catalog) listsRemoved() bool { return c.mirrors.Forwards }

// findRemoved searches if that is due, except while producers wait for a promotion. Only a search that a command has
// demanded can fail the round.
func (r *runner) findRemoved(s *survey, demanded bool) error {
	last, interval := &r.removed, searchInterval
	if s.catalog.listsRemoved() {
		*last = removedQueues{swept: map[string]sweep{}}
		return r.setNeeded(nil)
	}
	if len(last.needed) > 0 || last.failure != nil || r.src.asConsumer() {
		interval = retryInterval
	}
	due := func() bool {
		return demanded || s.catalog.version != last.version || s.began.Sub(last.searchedAt) >= interval
	}
	if r.producersWait() || r.closing.Load() && !demanded {
		return nil
	}
	var swept error
	if !demanded && (last.failure == nil || due()) {
		swept = r.sweepSome(s)
	}
	if swept == nil && !due() {
		return nil
	}
	known, budget := r.knownQueues(s), probeBudget
	if r.src.asConsumer() {
		budget = consumerProbeBudget
	}
	run := int32(min(max(budget/max(len(known), 1), minUnusedRun), maxUnusedRun))
	used := highest(s.offsets.queueCounts(), last.needed)
	needed, err := searchQueues(known, used, run, func(keys []queueKey) ([]queueRange, error) {
		return r.src.probe(r.ctx, keys, false)
	})
	if last.searchedAt, last.version, last.failure = s.began, s.catalog.version, cmp.Or(err, swept); err == nil {
		return r.setNeeded(needed)
	}
	// A hosted service may always reject the number of a queue that does not exist.
	e, answered := errors.AsType[*client.ResponseError](err)
	if !demanded || r.src.asConsumer() && answered && e.Code != codec.RespSystemBusy {
		return nil
	}
	return err
}

// searchQueues returns removedQueues.needed for topics of which so many queues are known, and so many were seen in use.
func searchQueues(known, seen map[string]int32, run int32, probe func([]queueKey) ([]queueRange, error),
) (map[string]int32, error) {
	next, needed := maps.Clone(known), map[string]int32{}
	var keys []queueKey
	extend := func(name string, used int32) {
		for ; next[name] < min(used+run, topic.MaxQueueNums); next[name]++ {
			keys = append(keys, queueKey{name, next[name]})
		}
	}
	for name, count := range known {
		extend(name, max(count, seen[name]))
	}
	for len(keys) > 0 {
		ranges, err := probe(keys)
		if err != nil {
			return nil, err
		}
		keys = nil
		for _, q := range ranges {
			if q.end > 0 {
				extend(q.topic, q.id+1)
			}
			if q.end > q.first {
				needed[q.topic] = max(needed[q.topic], q.id+1)
			}
		}
	}
	return needed, nil
}

// queueRange is the offsets that a queue of the source holds.
type queueRange struct {
	queueKey
	first, end codec.QueueOffset
}

// probe reads the offsets of queues. With ifExists it first asks for each, which needs an administrator's rights.
func (s *source) probe(ctx context.Context, keys []queueKey, ifExists bool) ([]queueRange, error) {
	ranges := make([]queueRange, len(keys))
	return ranges, each(ctx, keys, func(i int, k queueKey) (err error) {
		q := queueRange{queueKey: k}
		if ifExists {
			if exists, err := s.hasQueue(ctx, k); !exists {
				return err
			}
		}
		if q.end, err = s.end(ctx, k); err == nil && q.end > 0 {
			q.first, err = s.first(ctx, k)
		}
		if ranges[i] = q; err != nil {
			return fmt.Errorf("%v: %w", k, err)
		}
		return nil
	})
}

// hasQueue does not make RocketMQ allocate the queue, unless it keeps its queues in RocksDB.
func (s *source) hasQueue(ctx context.Context, k queueKey) (bool, error) {
	_, err := s.call(ctx, codec.ReqQueryConsumeQueue, &codec.QueryConsumeQueueRequestHeader{Topic: k.topic, QueueID: k.id}, nil)
	if e, ok := errors.AsType[*client.ResponseError](err); ok && e.Code == codec.RespSystemError && !isRefusal(err) {
		return !strings.HasSuffix(e.Remark, "is not exist!"), nil // other errors are about its entries
	}
	return err == nil, err
}

// queueCounts returns, by topic, the number of queues up to the last one in which a consumer group has read something.
func (t offsetTable) queueCounts() map[string]int32 {
	counts := map[string]int32{}
	for key, queues := range t {
		name, _, _ := strings.Cut(key, codec.TopicGroupSeparator)
		for id, at := range queues {
			if at > 0 && id < topic.MaxQueueNums {
				counts[name] = max(counts[name], id+1)
			}
		}
	}
	return counts
}
