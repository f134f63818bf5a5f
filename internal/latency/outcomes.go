package latency

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"
)

// NoResponse is the response code of a oneway request.
const NoResponse = -1

// maxOutcomes bounds the histograms of a shard; a proxy passes on whatever codes its brokers answer.
const maxOutcomes = 512

// Outcome is a kind of request with the code of its response.
type Outcome struct {
	Request, Response int32
	Poll              bool // it was a long poll
}

// outcomeTable has a histogram for each outcome that has occurred. A lookup takes no lock.
type outcomeTable struct {
	size   atomic.Int32
	chains [64]atomic.Pointer[outcomeEntry]
}

type outcomeEntry struct {
	Outcome
	next *outcomeEntry
	counters
}

func (t *outcomeTable) add(o Outcome, d, n int64) {
	for chain := &t.chains[uint(o.Request+o.Response*7)%uint(len(t.chains))]; ; {
		head := chain.Load()
		for e := head; e != nil; e = e.next {
			if e.Outcome == o {
				e.add(d, n)
				return
			}
		}
		if t.size.Load() >= maxOutcomes {
			return
		}
		if chain.CompareAndSwap(head, &outcomeEntry{Outcome: o, next: head}) {
			t.size.Add(1)
		}
	}
}

// Answered counts a response. Equal ones in a row, as in a turn of sends, cost one update together when the span ends.
func (s *Span) Answered(request, response int) {
	o := Outcome{int32(request), int32(response), s.class == Wake}
	if s.answers > 0 && o != s.outcome && s.rec != nil {
		s.recordAnswers(s.rec.now())
	}
	s.outcome = o
	s.answers++
}

func (s *Span) recordAnswers(now int64) {
	if s.answers > 0 {
		s.shard.outcomes.add(s.outcome, now-s.began, s.answers)
		s.answers = 0
	}
}

// Answered counts a response outside any span. began is the Now of the request's arrival.
func (r *Recorder) Answered(o Outcome, began int64) {
	if r != nil {
		r.shards[uint64(began)*spread>>32%uint64(len(r.shards))].outcomes.add(o, r.now()-began, 1)
	}
}

// Outcomes yields histograms since the start, in the order of the codes. An outcome may have several, which add up.
func (r *Recorder) Outcomes() iter.Seq2[Outcome, *Histogram] {
	var entries []*outcomeEntry
	for i := range r.shards {
		for j := range r.shards[i].outcomes.chains {
			for e := r.shards[i].outcomes.chains[j].Load(); e != nil; e = e.next {
				entries = append(entries, e)
			}
		}
	}
	slices.SortStableFunc(entries, func(a, b *outcomeEntry) int {
		return cmp.Or(cmp.Compare(a.Request, b.Request), cmp.Compare(a.Response, b.Response))
	})
	return func(yield func(Outcome, *Histogram) bool) {
		for _, e := range entries {
			var h Histogram
			if h.merge(&e.counters); !yield(e.Outcome, &h) {
				return
			}
		}
	}
}
