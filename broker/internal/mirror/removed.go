package mirror

import (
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
	"skylark/internal/shared/insight"
)

// RocketMQ and earlier releases neither list nor serve the queues that were removed from a topic, but they tell the offsets
// of any queue. So a mirror searches for those that it has never seen, and reports them.

const (
	// A search ends after a run of unused queues. RocketMQ allocates each queue that it is asked about, so the topics share
	// probeBudget, and that sets the length of the run. It is small enough for a promotion to wait for a distant source.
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
	drained bool // see noneRemoved
}

func (q *removedQueues) warnings() (list []string) {
	for _, name := range slices.Sorted(maps.Keys(q.needed)) {
		list = append(list, fmt.Sprintf("topic %s has messages in removed queues; give it %d read queues at the source, "+
			"so that they can be copied", name, q.needed[name]))
	}
	if q.failure != nil {
		list = append(list, "keep the source until its removed queues can be checked for messages: "+q.failure.Error())
	}
	return list
}

// noneRemoved reports whether a search has found nothing since the source's last waiting message came due. drained says that
// no copy of one is left, and level that all copies are here.
func (r *runner) noneRemoved(s *survey, drained, level bool) bool {
	q := &r.removed
	if drained = drained && (level || q.drained); drained && !q.drained {
		q.searchedAt = time.Time{}
	}
	q.drained = drained
	return s.catalog.listsRemoved() || len(q.needed) == 0 && (r.record().Retired || !q.searchedAt.IsZero())
}

// listsRemoved reports whether the source fills MirrorList.Stored, as every one does that can forward.
func (c *catalog) listsRemoved() bool { return c.mirrors.Forwards }

// findRemoved searches if that is due, except while producers wait for a promotion. Only a search that a command has
// demanded can fail the round.
func (r *runner) findRemoved(s *survey, demanded bool) error {
	last, rec, interval := &r.removed, r.record(), searchInterval
	if s.catalog.listsRemoved() {
		*last = removedQueues{}
		return nil
	}
	if len(last.needed) > 0 || last.failure != nil || r.src.asConsumer() {
		interval = retryInterval
	}
	if !demanded && s.catalog.version == last.version && s.began.Sub(last.searchedAt) < interval || rec.referral.Moving() {
		return nil
	}
	known, budget := map[string]int32{}, probeBudget
	for name, t := range rec.topics {
		if t.State == insight.Promoting {
			return nil
		} else if c := s.catalog.topics[name]; c != nil && t.ordinary() && t.copies() {
			known[name] = max(c.ReadQueueNums, c.WriteQueueNums, int32(len(t.Queues)))
		}
	}
	if r.src.asConsumer() {
		budget = consumerProbeBudget
	}
	needed, err := searchQueues(known, s.offsets, budget, func(keys []queueKey) ([]queueRange, error) {
		return r.src.probe(r.ctx, keys)
	})
	if last.searchedAt, last.version, last.failure = s.began, s.catalog.version, err; err == nil {
		last.needed = needed
	}
	// A hosted service may always reject the number of a queue that does not exist.
	e, answered := errors.AsType[*client.ResponseError](err)
	if !demanded || r.src.asConsumer() && answered && e.Code != codec.RespSystemBusy {
		return nil
	}
	return err
}

// searchQueues returns removedQueues.needed for topics of which so many queues are known.
func searchQueues(known map[string]int32, offsets offsetTable, budget int, probe func([]queueKey) ([]queueRange, error),
) (map[string]int32, error) {
	run := int32(min(max(budget/max(len(known), 1), minUnusedRun), maxUnusedRun))
	next, consumed, needed := maps.Clone(known), offsets.queueCounts(), map[string]int32{}
	var keys []queueKey
	extend := func(name string, used int32) {
		for ; next[name] < min(used+run, topic.MaxQueueNums); next[name]++ {
			keys = append(keys, queueKey{name, next[name]})
		}
	}
	for name, count := range known {
		extend(name, max(count, consumed[name]))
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

func (s *source) probe(ctx context.Context, keys []queueKey) ([]queueRange, error) {
	ranges := make([]queueRange, len(keys))
	return ranges, each(ctx, keys, func(i int, k queueKey) (err error) {
		q := queueRange{queueKey: k}
		if q.end, err = s.end(ctx, k); err == nil && q.end > 0 {
			q.first, err = s.offset(ctx, codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: k.topic, QueueID: k.id})
		}
		if ranges[i] = q; err != nil {
			return fmt.Errorf("%v: %w", k, err)
		}
		return nil
	})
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
