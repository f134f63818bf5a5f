package mirror

import (
	"slices"
	"time"

	"skylark/broker/topic"
	"skylark/codec/body"
	"skylark/internal/wording"
)

const (
	// sweepRun is the run of unused queues that ends a sweep, whatever the number of topics.
	sweepRun = 1024
	// A round sweeps at most sweptPerRound topics, and begins none after sweepTime, since offsets wait meanwhile.
	sweptPerRound, sweepTime = 4, time.Second
	// sweepInterval is searchInterval for sweeps.
	sweepInterval = time.Hour
	// repeatPause keeps repetitions at about 100 requests a second, however often the source's topics change.
	repeatPause = 10 * time.Second
	// A final sweep asks about finalStep queues at once, which is a tenth of what RocketMQ lets wait for its admin threads.
	// The source then rests for finalRest, so it gets at most 20,000 requests a second.
	finalStep, finalRest = 1024, 50 * time.Millisecond
	// finalTime is the least that a final sweep gets between two rounds, which take seconds with a distant source.
	finalTime = 3 * time.Second
	// maxAllocatedTopics protects a source that allocates each queue of a sweep.
	maxAllocatedTopics = 64
)

// sweep says when a topic was swept, and at which version of the source's topics.
type sweep struct {
	at      time.Time
	version body.DataVersion
}

// unswept lists the topics that need a sweep and have had none since the start, or since the source was drained. From then
// on, retry and dead-letter topics are left to the final sweep, so that their number does not hold up a retirement.
func (q *removedQueues) unswept() []string {
	return slices.DeleteFunc(slices.Clone(q.sweepable), func(name string) bool {
		_, swept := q.swept[name]
		_, ordinary := q.quick[name]
		return swept || !ordinary && q.drained && !q.allocates
	})
}

// dueSweeps picks the topics for a round.
func (q *removedQueues) dueSweeps(s *survey) (names []string) {
	if names = q.unswept(); len(names) > 0 || s.began.Sub(q.sweptAt) < repeatPause {
		return names[:min(len(names), sweptPerRound)]
	}
	for _, name := range q.sweepable {
		last := q.swept[name]
		outdated := last.version != s.catalog.version || s.began.Sub(last.at) >= sweepInterval
		if outdated && (len(names) == 0 || last.at.Before(q.swept[names[0]].at)) {
			names = []string{name}
		}
	}
	return names
}

// dueFinalSweeps leaves a topic out while it has a find.
func (q *removedQueues) dueFinalSweeps() []string {
	if !q.drained || q.allocates {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(q.sweepable), func(name string) bool { return q.proven(name) || q.needed[name] > 0 })
}

// sweepSome makes the sweeps that are due. After a failure, it also tries whether the final sweep can go on.
func (r *runner) sweepSome(s *survey, used func() map[string]int32) error {
	if r.Paused {
		return nil
	}
	q, began := &r.removed, r.svc.o.Clock.Now()
	defer func() { q.sweepTook = r.svc.o.Clock.Now().Sub(began) }()
	for _, name := range q.dueSweeps(s) {
		found, err := searchQueues(map[string]int32{name: q.known[name]}, used(), sweepRun,
			func(keys []queueKey) ([]queueRange, error) { return r.src.probe(r.ctx, keys, true, parallelCalls) })
		if err != nil {
			return wording.Errorf("topic %s: %w", name, err)
		}
		if q.swept[name], q.sweptAt = (sweep{s.began, s.catalog.version}), s.began; found[name] > q.needed[name] {
			q.needed[name] = found[name]
		}
		if r.closing.Load() || r.svc.o.Clock.Now().Sub(began) >= sweepTime {
			return nil
		}
	}
	if left := q.dueFinalSweeps(); len(left) > 0 && q.failure != nil {
		return r.stepFinalSweep(left[0])
	}
	return nil
}

// sweepDuring spends the pause between two rounds on the final sweep, and returns what is left of it.
func (r *runner) sweepDuring(pause time.Duration) time.Duration {
	q, now := &r.removed, r.svc.o.Clock.Now
	began := now()
	for now().Sub(began) < max(pause, finalTime) && len(r.wake) == 0 && q.failure == nil && r.located.Load() != nil {
		left := q.dueFinalSweeps()
		if len(left) == 0 || len(q.unswept()) > 0 || r.Paused || r.closing.Load() || r.producersWait() || r.record().ended() {
			break
		}
		q.failure = r.stepFinalSweep(left[0])
		r.svc.sleep(r.ctx, finalRest, nil)
	}
	return max(pause-now().Sub(began), 0)
}

// stepFinalSweep goes downwards, so that its first find says how many queues the topic needs.
func (r *runner) stepFinalSweep(name string) error {
	q, copied := &r.removed, int32(len(r.record().topics[name].Queues))
	end := topic.MaxQueueNums - q.covered[name]
	var keys []queueKey
	for id := max(end-finalStep, copied); id < end; id++ {
		keys = append(keys, queueKey{name, id})
	}
	ranges, err := r.src.probe(r.ctx, keys, true, finalStep)
	if err != nil {
		return wording.Errorf("topic %s: %w", name, err)
	}
	for _, find := range slices.Backward(ranges) {
		if find.end > find.first {
			q.needed[name] = find.id + 1
			return nil
		}
	}
	q.covered[name] = min(q.covered[name]+finalStep, topic.MaxQueueNums)
	return nil
}
