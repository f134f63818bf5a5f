package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// RocketMQ and earlier releases neither list nor serve the queues that were removed from a topic, but they tell the offsets
// of any queue. So a mirror searches for those that it has never seen, and reports them. A quick search looks a
// short way past the queues of all ordinary topics. A sweep, in sweep.go, looks far past those of one topic. The
// final sweep, of a drained source, covers every queue number, and only that is a proof.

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
	drained bool // see noteDrained
	// known has the number of queues of each topic that may have hidden ones, as of this round.
	known map[string]int32
	// quick is known without the retry and dead-letter topics, whose number would make a promotion slow. Sweeps cover them.
	quick map[string]int32
	// sweepable are the known topics that the source can bear a sweep of, and allocates says that it cannot bear a final one.
	sweepable []string
	allocates bool
	swept     map[string]sweep // the last one of each topic
	covered   map[string]int32 // how many of the highest queue numbers the final sweep has found empty
	// sweptAt is when any topic was last swept, and sweepTook how long the sweeps of this round took.
	sweptAt   time.Time
	sweepTook time.Duration
}

// inheritRemoved returns what earlier runners have found. A drained source need not wait for the repetition of its sweeps.
func inheritRemoved(rec *record) removedQueues {
	q := removedQueues{needed: map[string]int32{}, swept: map[string]sweep{}, covered: map[string]int32{}}
	for name, t := range rec.topics {
		if t.Needed > 0 {
			q.needed[name] = t.Needed
		}
		if t.Proven {
			q.covered[name] = topic.MaxQueueNums
		}
		if t.Proven || rec.Retired || rec.Finished {
			q.drained, q.swept[name] = true, sweep{}
		}
	}
	return q
}

func (q *removedQueues) proven(name string) bool { return q.covered[name] == topic.MaxQueueNums }

// unproven counts the topics whose final sweep has not ended.
func (q *removedQueues) unproven() int {
	return len(slices.DeleteFunc(slices.Collect(maps.Keys(q.known)), q.proven))
}

// saveRemoved lets finds and proofs outlast a restart.
func (r *runner) saveRemoved() error {
	q := &r.removed
	var changed []string
	for name, t := range r.record().topics {
		if q.needed[name] > 0 {
			delete(q.covered, name)
		}
		if t.Needed != q.needed[name] || t.Proven != q.proven(name) {
			changed = append(changed, name)
		}
	}
	if changed == nil {
		return nil
	}
	return r.editTopics(changed, func(name string, t *topicState) { t.Needed, t.Proven = q.needed[name], q.proven(name) })
}

// warnings also returns the value of insight.Mirror.Unsearchable.
func (q *removedQueues) warnings(ids wording.Table) (list []string, unsearchable int) {
	warnf := func(format string, args ...any) { list = append(list, ids.Sprintf(format, args...)) }
	for _, name := range slices.Sorted(maps.Keys(q.needed)) {
		warnf("topic %s has messages in removed queues; give it %d read queues at the source, so that they can be copied",
			name, q.needed[name])
	}
	if q.failure != nil {
		warnf("keep the source until its removed queues can be checked for messages: %v", q.failure)
		return list, len(q.known)
	}
	const advice = "if a topic ever had more queues, give it that many read queues at the source"
	if n := q.unproven(); q.drained && len(q.sweepable) == 0 && n > 0 {
		warnf("%d topics cannot be searched for all removed queues with --groups; %s", n, advice)
		return list, n
	}
	if q.allocates && q.drained {
		unsearchable = q.unproven()
	} else if q.allocates {
		unsearchable = len(q.known) - len(q.sweepable)
	}
	if unsearchable > 0 {
		warnf("%d topics cannot be searched for all removed queues, because the source keeps its queues in RocksDB or hides "+
			"its settings; %s", unsearchable, advice)
	}
	if n := len(q.unswept()); n > 0 {
		warnf("%d topics are still to be searched for removed queues", n)
	} else if left := q.dueFinalSweeps(); len(left) > 0 {
		percent := (100*(len(q.known)-len(left)) + 100*int(q.covered[left[0]])/topic.MaxQueueNums) / len(q.known)
		warnf("the final search for removed queues is %d%% done, with %d topics left; keep the source", percent, len(left))
	}
	return list, unsearchable
}

// noteDrained orders all searches anew when the source's last waiting message has come due. drained says that no copy of one
// is left, and level that all copies are here.
func (q *removedQueues) noteDrained(drained, level bool) {
	if drained = drained && (level || q.drained); drained && !q.drained {
		q.searchedAt = time.Time{}
		clear(q.swept)
	}
	if q.drained = drained; !drained {
		clear(q.covered)
	}
}

// noneFound reports whether the searches before the final sweep have ended, or failed, without a find.
func (q *removedQueues) noneFound(retired bool) bool {
	ended := (retired || !q.searchedAt.IsZero()) && (q.failure != nil || len(q.unswept()) == 0)
	return len(q.known) == 0 || len(q.needed) == 0 && ended
}

// plan chooses the topics for a round. Every source that can forward lists its removed queues, and needs no search.
func (q *removedQueues) plan(rec *record, c *catalog, src *source) {
	q.known, q.quick, q.sweepable = map[string]int32{}, map[string]int32{}, nil
	for name, t := range rec.topics {
		if theirs := c.topics[name]; theirs != nil && t.State != insight.Held && t.copies() && !c.mirrors.Forwards {
			q.known[name] = max(theirs.ReadQueueNums, theirs.WriteQueueNums, int32(len(t.Queues)))
			if t.ordinary() {
				q.quick[name] = q.known[name]
			}
		}
	}
	rank := func(name string) int {
		if rec.topics[name].ordinary() {
			return 0
		}
		return 1
	}
	if !src.asConsumer() { // ordinary topics first, and the oldest first, so that new topics seldom change the choice
		q.sweepable = slices.SortedFunc(maps.Keys(q.known), func(a, b string) int {
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(rec.topics[a].Since, rec.topics[b].Since), cmp.Compare(a, b))
		})
	}
	if q.allocates = src.traits.allocatesQueues && c.mirrors.Instance == ""; q.allocates {
		q.sweepable = q.sweepable[:min(len(q.sweepable), maxAllocatedTopics)]
	}
	gone := func(name string, _ int32) bool { _, ok := q.known[name]; return !ok }
	maps.DeleteFunc(q.needed, gone)
	maps.DeleteFunc(q.covered, gone)
	maps.DeleteFunc(q.swept, func(name string, _ sweep) bool { return gone(name, 0) })
}

// findRemoved searches if that is due, except while producers wait for a promotion. Only a search that a command has
// demanded can fail the round.
func (r *runner) findRemoved(s *survey, demanded bool) error {
	last, interval := &r.removed, searchInterval
	if last.plan(r.record(), s.catalog, r.src); len(last.known) == 0 {
		last.failure = nil
		return nil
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
	used := sync.OnceValue(s.offsets.queueCounts)
	if !demanded && (last.failure == nil || due()) {
		swept = r.sweepSome(s, used)
	}
	if swept == nil && !due() {
		return nil
	}
	err := r.searchQuickly(used())
	last.searchedAt, last.version, last.failure = s.began, s.catalog.version, cmp.Or(err, swept)
	// A hosted service may always reject the number of a queue that does not exist.
	e, answered := errors.AsType[*client.ResponseError](err)
	if !demanded || r.src.asConsumer() && answered && e.Code != codec.RespSystemBusy {
		return nil
	}
	return err
}

// searchQuickly also checks the last queue of each earlier find, but not the thousands that may lie before it.
func (r *runner) searchQuickly(used map[string]int32) error {
	q, budget := &r.removed, probeBudget
	if r.src.asConsumer() {
		budget = consumerProbeBudget
	}
	probe := func(keys []queueKey) ([]queueRange, error) { return r.src.probe(r.ctx, keys, false, parallelCalls) }
	needed, err := searchQueues(q.quick, used, int32(min(max(budget/max(len(q.quick), 1), minUnusedRun), maxUnusedRun)), probe)
	if err != nil {
		return err
	}
	var finds []queueKey
	for name, count := range q.needed {
		finds = append(finds, queueKey{name, count - 1})
	}
	ranges, err := probe(finds)
	if err != nil {
		return err
	}
	for _, find := range ranges {
		if find.end > find.first && int(find.id) >= len(r.record().topics[find.topic].Queues) {
			needed[find.topic] = max(needed[find.topic], find.id+1)
		} else {
			delete(q.swept, find.topic) // other queues may still have messages
		}
	}
	q.needed = needed
	return nil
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
func (s *source) probe(ctx context.Context, keys []queueKey, ifExists bool, atOnce int) ([]queueRange, error) {
	ranges := make([]queueRange, len(keys))
	return ranges, eachAtOnce(ctx, atOnce, keys, func(i int, k queueKey) (err error) {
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
			return wording.Errorf("%v: %w", k, err)
		}
		return nil
	})
}

// hasQueue does not make RocketMQ allocate the queue, unless it keeps its queues in RocksDB.
func (s *source) hasQueue(ctx context.Context, k queueKey) (bool, error) {
	req := newRequest(codec.ReqQueryConsumeQueue, &codec.QueryConsumeQueueRequestHeader{Topic: k.topic, QueueID: k.id}, nil)
	_, err := s.client.Do(ctx, s.addr(), s.addressed(req)) // call would format 65,535 refusals for each topic
	if e, ok := errors.AsType[*client.ResponseError](err); ok && e.Code == codec.RespSystemError && !isRefusal(err) {
		return !strings.HasSuffix(e.Remark, "is not exist!"), nil // other errors are about its entries
	} else if err != nil {
		return false, wording.Errorf("source %s: %w", s.spec.Broker, err)
	}
	return true, nil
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
