package mirror

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"skylark/codec/body"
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
	// maxAllocatedTopics protects a source in service that allocates each queue of a sweep. Its other topics wait until
	// it is drained.
	maxAllocatedTopics = 64
)

// sweep says when a topic was swept, and at which version of the source's topics.
type sweep struct {
	at      time.Time
	version body.DataVersion
}

// unswept lists the topics that need a sweep and have had none since the start, or since the source was drained.
func (r *runner) unswept(s *survey) []string {
	if s.catalog.listsRemoved() || r.src.asConsumer() {
		return nil
	}
	known := r.knownQueues(s)
	maps.DeleteFunc(known, func(name string, _ int32) bool { _, ok := r.removed.swept[name]; return ok })
	return slices.Sorted(maps.Keys(known))
}

// dueSweeps picks the topics for a round.
func (r *runner) dueSweeps(s *survey) []string {
	q, names := &r.removed, r.unswept(s)
	if len(names) > 0 && (q.drained || !r.src.traits.allocatesQueues || len(q.swept) < maxAllocatedTopics) {
		return names[:min(len(names), sweptPerRound)]
	} else if s.began.Sub(q.sweptAt) < repeatPause {
		return nil
	}
	var oldest []string
	for name, last := range q.swept {
		outdated := last.version != s.catalog.version || s.began.Sub(last.at) >= sweepInterval
		if outdated && (oldest == nil || last.at.Before(q.swept[oldest[0]].at)) {
			oldest = []string{name}
		}
	}
	return oldest
}

// sweepSome makes the sweeps that are due. The quick search then covers the queues that they have found.
func (r *runner) sweepSome(s *survey) error {
	if r.Paused {
		return nil
	}
	q, known, began := &r.removed, r.knownQueues(s), r.svc.o.Clock.Now()
	defer func() { q.sweepTook = r.svc.o.Clock.Now().Sub(began) }()
	maps.DeleteFunc(q.swept, func(name string, _ sweep) bool { _, copied := known[name]; return !copied })
	for _, name := range r.dueSweeps(s) {
		found, err := searchQueues(map[string]int32{name: known[name]}, s.offsets.queueCounts(), sweepRun,
			func(keys []queueKey) ([]queueRange, error) { return r.src.probe(r.ctx, keys, true) })
		if err != nil {
			return fmt.Errorf("topic %s: %w", name, err)
		}
		if q.swept[name] = (sweep{s.began, s.catalog.version}); len(found) > 0 {
			q.needed, q.searchedAt = highest(found, q.needed), time.Time{}
		}
		if q.sweptAt = s.began; r.closing.Load() || r.svc.o.Clock.Now().Sub(began) >= sweepTime {
			break
		}
	}
	return nil
}
