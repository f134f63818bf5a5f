package commitlog

import (
	"errors"
	"slices"
	"strconv"
	"sync/atomic"

	"skylark/store/internal/record"
)

// Counter is the queue offset of a queue's next message. Puts advance it; others may set it only during recovery or
// within StopPuts.
type Counter struct{ n atomic.Int64 }

func (c *Counter) Load() int64    { return c.n.Load() }
func (c *Counter) Set(next int64) { c.n.Store(next) }

// Some messages carry queue offsets in their properties, which are known under the put lock only:
//
//	inner batches     INNER_BASE, the queue offset of the first message
//	multi-dispatch    INNER_MULTI_QUEUE_OFFSET, the offsets in the light queues that INNER_MULTI_DISPATCH names
//
// Their records are encoded with holes as wide as the offsets are at that moment; should one have got another digit when
// the lock is taken, the put begins anew. Java holds a lock of the queue around all of it, and encodes the properties of a
// multi-dispatch message under the put lock.

// ErrOffsetWidth says that an offset no longer fits its hole.
var ErrOffsetWidth = errors.New("store: a queue offset has got another digit")

// Numbering is what the put lock does for such a record besides the usual.
type Numbering struct {
	Own   *Counter // next offset of the message's queue
	Step  int64    // queue offsets it takes
	holes []offsetHole
	Light []*Counter // those of the light queues, each once
	// Suffix is the properties that are added, with zeros in the holes.
	Suffix []byte
}

// offsetHole is a decimal number in the properties.
type offsetHole struct {
	at, width int
	next      *Counter
}

// decimalWidth is the number of digits of an offset.
func decimalWidth(v int64) int {
	width := 1
	for ; v >= 10; v /= 10 {
		width++
	}
	return width
}

// AddHole appends a hole for the next offset of a queue to the suffix.
func (x *Numbering) AddHole(next *Counter) {
	hole := offsetHole{at: len(x.Suffix), width: decimalWidth(next.Load()), next: next}
	x.holes = append(x.holes, hole)
	for range hole.width {
		x.Suffix = append(x.Suffix, '0')
	}
}

// Fits tells that every offset still has as many digits as its hole. The put lock is held.
func (x *Numbering) Fits() bool {
	for i := range x.holes {
		if h := &x.holes[i]; decimalWidth(h.next.Load()) != h.width {
			return false
		}
	}
	return true
}

// fill writes the offsets into a record, which ends in the suffix and, with seal, a checksum. The put lock is
// held.
func (x *Numbering) fill(rec []byte, seal bool) {
	if seal {
		rec = rec[:len(rec)-record.ChecksumBytes]
	}
	suffix := rec[len(rec)-len(x.Suffix):]
	for i := range x.holes {
		h := &x.holes[i]
		strconv.AppendInt(suffix[h.at:h.at:h.at+h.width], h.next.Load(), 10)
	}
}

// placed moves the light queues on. The put lock is held.
func (x *Numbering) placed() {
	for _, next := range x.Light {
		if next != x.Own {
			next.n.Add(1)
		}
	}
}

// AddLight notes a light queue; one that is named twice gets the message once.
func (x *Numbering) AddLight(next *Counter) {
	x.AddHole(next)
	if !slices.Contains(x.Light, next) {
		x.Light = append(x.Light, next)
	}
}
