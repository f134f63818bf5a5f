// Package recmark defines what a record's PreparedTransactionOffset means. RocketMQ sets that field only when a transaction
// ends. Its sign tells a mirror's records from the broker's own, and the kind of record decides the rest.
package recmark

import "skylark/codec"

// A copy's mark is the complement of its mirror's number and its queue offset at the source.
const (
	OffsetBits = 48
	MaxMirror  = 1<<(63-OffsetBits) - 1
)

// Mark is the value of the field, or 0 if a record has none.
type Mark codec.PhyOffset

// Of returns a record's mark.
func Of(rec *codec.Record) Mark { return Mark(rec.PreparedTransactionOffset) }

// Copy marks a mirror's copy of the message at a queue offset of its source.
func Copy(mirror int64, at codec.QueueOffset) codec.PhyOffset {
	return codec.PhyOffset(^(mirror<<OffsetBits | int64(at)))
}

// Filler marks a tombstone that takes count queue offsets.
func Filler(count int64) codec.PhyOffset { return codec.PhyOffset(-count) }

// Released marks a waiting message that a forced promotion took over, and names its held copy. No record begins at the
// result, so nobody takes it for the offset of a half message.
func Released(held codec.PhyOffset) codec.PhyOffset { return held + 1 }

// Returned marks a popped message that was not acknowledged, by its check point and its index there. The result lies inside
// the check point's record, and is no result of Released.
func Returned(checkPoint codec.PhyOffset, index int) codec.PhyOffset {
	return checkPoint + 2 + codec.PhyOffset(index)
}

// IsCopy reports a copy or a filler, whose store time is not this broker's.
func (m Mark) IsCopy() bool { return m < 0 }

// Source returns a copy's queue offset at the source, if the mirror with this number wrote it.
func (m Mark) Source(mirror int64) (at codec.QueueOffset, ok bool) {
	return codec.QueueOffset(^m & (1<<OffsetBits - 1)), int64(^m>>OffsetBits) == mirror
}

// Filled returns the number of queue offsets that a filler takes.
func (m Mark) Filled() int64 { return int64(-m) }

// HasOrigin reports whether a message names an earlier record of this log.
func (m Mark) HasOrigin() bool { return m > 0 }

// Origin returns the log offset of the half, given-up, delayed or timer message that a message was made from, or the result
// of Released or Returned. For a copy it is negative, and so matches no record.
func (m Mark) Origin() codec.PhyOffset { return codec.PhyOffset(m) }

// Floor returns, for a transaction's op record, the log offset before which every commit has an op record.
func (m Mark) Floor() codec.PhyOffset { return codec.PhyOffset(m) }
