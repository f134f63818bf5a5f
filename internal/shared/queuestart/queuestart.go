// Package queuestart decides where a consumer group without an offset begins a queue, for pulls and pops alike.
package queuestart

import (
	"skylark/codec"
	"skylark/store"
)

// IsNew reports whether a queue's first message may have come after a group joined its topic, at a log offset. first has
// the message's entry. An archived one has none, and is only known to lie before logStart.
func IsNew(first []store.QueueEntry, joined, logStart codec.PhyOffset) bool {
	if len(first) > 0 && first[0].PhyOffset >= logStart {
		return first[0].PhyOffset >= joined
	}
	return joined == 0 || joined < logStart
}
