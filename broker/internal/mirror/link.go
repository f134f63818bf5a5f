package mirror

import (
	"sync"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
	"skylark/internal/slowlock"
)

// link copies one queue. At any time it waits for a worker, is with one, or waits for a long poll or a pause.
type link struct {
	from, to       queueKey
	ordinary, lite bool
	madeAt         int64 // ms
	// The source's records in [common, cut) were here before the mirror.
	common, cut codec.QueueOffset

	// These belong to whoever has the link.
	verified *client.Conn                 // on which the source was seen to have the last copy
	proven   codec.PhyOffset              // see prove
	liteEnds map[string]codec.QueueOffset // at the source, of some lite topics whose last copy is in this queue
	polled   *codec.Command               // the response to a long poll
	pause    time.Duration                // after the last failure

	wasEmpty bool // at the last survey; it belongs to the goroutine that makes those

	outdated atomic.Bool            // its position is one in a topic that the source has deleted
	doubted  atomic.Bool            // a survey has not found the last copy
	endPoll  atomic.Pointer[func()] // gives the last long poll up, if that is still open
	resumed  atomic.Bool            // the source has come back since the last pause began
	endPause atomic.Pointer[func()] // ends the last pause, if that still lasts

	// writing is held from before an append until its position is noted. exact and dropped change only with it.
	writing slowlock.Mutex
	exact   bool

	mu sync.Mutex
	linkStatus
}

type linkStatus struct {
	next        codec.QueueOffset // at the source
	last        identity          // of the message before next; 0 if unknown
	lastTime    int64             // its store time
	sourceEnd   codec.QueueOffset // -1 if unknown
	sourceFirst codec.QueueOffset // likewise
	levelTime   int64             // ms; when nothing was known to be missing
	sentAt      time.Time         // when a message was copied that a producer had just sent
	dropped     bool
	removed     bool // the source does not serve the queue, and that is no fault
	problem     error
}

func (l *link) status() linkStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.linkStatus
}

func (l *link) update(f func(*linkStatus)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.linkStatus)
}

// heardEnd notes the end of the source's queue.
func (l *link) heardEnd(end codec.QueueOffset, millis int64) {
	l.update(func(s *linkStatus) {
		if s.sourceEnd = end; s.next >= end {
			s.levelTime = millis
		}
	})
}

// reached reports whether all that can be copied before end is here.
func (l *link) reached(end codec.QueueOffset) bool {
	s := l.status()
	return s.next >= end || s.dropped
}

func (l *link) drop() {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.update(func(s *linkStatus) { s.dropped = true })
}

// target is the queue here that takes the copies.
func target(k queueKey, t topicState) queueKey {
	if t.State == insight.Held {
		return heldQueue(k)
	}
	return k
}

// newLink finds the position of a queue in the log.
func (r *runner) newLink(k queueKey, t topicState) (l *link, err error) {
	st, q := r.svc.o.Store, t.Queues[k.id]
	l = &link{from: k, to: target(k, t), ordinary: t.ordinary(), lite: t.Lite, exact: t.exact(),
		madeAt: r.svc.o.Clock.Millis()}
	end := st.NextOffset(l.to.topic, l.to.id)
	if l.sourceFirst, l.sourceEnd = -1, -1; l.exact {
		l.next, l.lastTime = end, max(st.StoreTimeOf(k.topic, k.id, end-1), 0)
		if end > q.Start || !q.Foreign {
			l.last, err = r.svc.identityAt(r.ctx, k, end-1)
		}
		return l, err
	}
	l.next, l.common, l.cut = q.Next, q.Common, q.Cut
	return l, r.svc.walkBack(r.ctx, l.to, q.Scan-1, end, func(rec *codec.Record) bool {
		at, ok := recmark.Of(rec).Source(r.Number)
		if ok = ok && (rec.QueueOffset >= q.Scan || at+span(rec) == q.Next); ok {
			l.next, l.last, l.lastTime = at+span(rec), identify(rec), rec.StoreTimestamp
		}
		return ok
	})
}

// identityIn is that of the message at an offset, if a pull of that offset has brought it.
func identityIn(res *client.PullResult, at codec.QueueOffset) (id identity, ok bool) {
	rec, err := codec.ParseRecord(res.Body, false)
	if err != nil || rec.QueueOffset+span(&rec) != at+1 {
		return 0, false
	}
	return identify(&rec), true
}
