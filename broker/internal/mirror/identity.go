package mirror

import (
	"hash/maphash"

	"skylark/broker/internal/waiting"
	"skylark/codec"
)

// span is the number of offsets that a record takes.
func span(rec *codec.Record) codec.QueueOffset {
	if !rec.IsInnerBatch() {
		return 1
	}
	return codec.QueueOffset(max(waiting.Number(rec, codec.PropInnerNum), 1))
}

// identity is the same for a message, its copies and its delivery after a wait. Each retry has another. It is never 0.
type identity uint64

var seed = maphash.MakeSeed()

func identify(rec *codec.Record) identity {
	key, _ := rec.Property(codec.PropUniqKey)
	return identity(maphash.Comparable(seed, [...]uint64{maphash.Bytes(seed, key), uint64(rec.BornTimestamp),
		uint64(rec.BodyCRC), uint64(rec.ReconsumeTimes)}) | 1)
}
