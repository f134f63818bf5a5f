package store

import (
	"errors"
	"strconv"
	"sync/atomic"
)

// Some messages carry queue offsets in their properties, which are known under the put lock only:
//
//	inner batches     INNER_BASE, the queue offset of the first message
//	multi-dispatch    INNER_MULTI_QUEUE_OFFSET, the offsets in the light queues that INNER_MULTI_DISPATCH names
//
// Their records are encoded with holes as wide as the offsets are at that moment; should one have got another digit when
// the lock is taken, the put begins anew. Java holds a lock of the queue around all of it, and encodes the properties of a
// multi-dispatch message under the put lock.

// errOffsetWidth says that an offset no longer fits its hole.
var errOffsetWidth = errors.New("store: a queue offset has got another digit")

// numbering is what the put lock does for such a record besides the usual.
type numbering struct {
	own   *atomic.Int64 // next offset of the message's queue
	step  int64         // queue offsets it takes
	holes []offsetHole
	light []*atomic.Int64 // those of the light queues, each once
	// suffix is the properties that are added, with zeros in the holes.
	suffix []byte
}

// offsetHole is a decimal number in the properties.
type offsetHole struct {
	at, width int
	next      *atomic.Int64
}

// decimalWidth is the number of digits of an offset.
func decimalWidth(v int64) int {
	width := 1
	for ; v >= 10; v /= 10 {
		width++
	}
	return width
}

// addHole appends a hole for the next offset of a queue to the suffix.
func (x *numbering) addHole(next *atomic.Int64) {
	hole := offsetHole{at: len(x.suffix), width: decimalWidth(next.Load()), next: next}
	x.holes = append(x.holes, hole)
	for range hole.width {
		x.suffix = append(x.suffix, '0')
	}
}

// fits tells that every offset still has as many digits as its hole. The put lock is held.
func (x *numbering) fits() bool {
	for i := range x.holes {
		if h := &x.holes[i]; decimalWidth(h.next.Load()) != h.width {
			return false
		}
	}
	return true
}

// fill writes the offsets into a record, at whose end the suffix stands. The put lock is held.
func (x *numbering) fill(record []byte) {
	suffix := record[len(record)-len(x.suffix):]
	for i := range x.holes {
		h := &x.holes[i]
		strconv.AppendInt(suffix[h.at:h.at:h.at+h.width], h.next.Load(), 10)
	}
}

// placed moves the light queues on. The put lock is held.
func (x *numbering) placed() {
	for _, next := range x.light {
		if next != x.own {
			next.Add(1)
		}
	}
}

// addLight notes a light queue; one that is named twice gets the message once.
func (x *numbering) addLight(next *atomic.Int64) {
	x.addHole(next)
	for _, other := range x.light {
		if other == next {
			return
		}
	}
	x.light = append(x.light, next)
}
