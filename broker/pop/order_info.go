package pop

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"skylark/codec"
)

// orderInfo is what an orderly pop took from a queue (Java ConsumerOrderInfoManager.OrderInfo).
type orderInfo struct {
	AttemptID   string          `json:"a,omitnull"`
	CommitBits  uint64          `json:"cm"`
	Invisible   int64           `json:"i"`
	LastConsume int64           `json:"l"`
	Offsets     []int64         `json:"o"` // the first, then distances to it
	Consumed    map[int64]int   `json:"oc,omitnull"`
	NextVisible map[int64]int64 `json:"ot,omitnull"`
	PopTime     int64           `json:"popTime"`
	// Suspended has the bits of the messages whose next delivery is not counted.
	Suspended uint64 `json:"skylarkSuspended,omitempty"`
	// Delayed has the bits of the messages whose time was changed, other than by a renewal.
	Delayed uint64 `json:"skylarkDelayed,omitempty"`
	// Acked lists the offsets, in order, that earlier pops acknowledged while a message before them was open.
	Acked []int64 `json:"skylarkAcked,omitempty"`
	// Repeats counts the earlier deliveries of each offset. Consumed counts only those that the message itself has failed.
	Repeats map[int64]int `json:"skylarkRepeats,omitnull"`
}

// maxOrderly is how many messages an orderly pop can take: the bits of orderInfo.
const maxOrderly = 64

func (o *orderInfo) valid() bool {
	return o != nil && len(o.Offsets) > 0 && len(o.Offsets) <= maxOrderly
}

func (o *orderInfo) offset(i int) int64 {
	if i == 0 {
		return o.Offsets[0]
	}
	return o.Offsets[0] + o.Offsets[i]
}

func (o *orderInfo) index(at int64) int {
	for i := range o.Offsets {
		if o.offset(i) == at {
			return i
		}
	}
	return -1
}

func (o *orderInfo) last() int64 { return o.offset(len(o.Offsets) - 1) }

// head is the index of the first message that is not acknowledged, or len(o.Offsets).
func (o *orderInfo) head() int { return min(bits.TrailingZeros64(^o.CommitBits), len(o.Offsets)) }

func (o *orderInfo) finished() bool { return o.head() == len(o.Offsets) }

// next is the first offset that is not acknowledged.
func (o *orderInfo) next() codec.QueueOffset {
	if !o.finished() {
		return codec.QueueOffset(o.offset(o.head()))
	}
	at := o.last() + 1
	for _, acked := range o.Acked {
		if acked == at {
			at++
		}
	}
	return codec.QueueOffset(at)
}

// openFrom lists the offsets from one on that are not acknowledged. o may be nil.
func (o *orderInfo) openFrom(from codec.QueueOffset) (list []codec.QueueOffset) {
	for i := 0; o != nil && i < len(o.Offsets); i++ {
		if at := codec.QueueOffset(o.offset(i)); o.CommitBits&(1<<i) == 0 && at >= from {
			list = append(list, at)
		}
	}
	return list
}

// ackedFrom lists the acknowledged offsets from at on, in order. It lists none if the group was moved back to at.
func (o *orderInfo) ackedFrom(at codec.QueueOffset) (list []int64) {
	if o == nil || at < o.next() {
		return nil
	}
	for i := o.head(); i < len(o.Offsets); i++ {
		if o.CommitBits&(1<<i) != 0 {
			list = append(list, o.offset(i))
		}
	}
	list = slices.DeleteFunc(append(list, o.Acked...), func(acked int64) bool { return acked < int64(at) })
	slices.Sort(list)
	return list
}

// inherit takes the counts of the queue's previous pop. Unless o repeats that attempt, its first open message has
// failed. The others have not: a consumer that keeps the order may never have come to them.
func (o *orderInfo) inherit(old *orderInfo) {
	if o.AttemptID != "" && old.AttemptID == o.AttemptID {
		o.Consumed, o.Repeats = old.Consumed, old.Repeats
		return
	}
	o.Consumed = map[int64]int{}
	if o.offset(0) < int64(old.next()) { // the group was moved back
		return
	}
	repeats := map[int64]int{}
	maps.Copy(o.Consumed, old.Consumed)
	maps.Copy(repeats, old.Repeats)
	for i := old.head(); i < len(old.Offsets); i++ {
		if at := old.offset(i); old.Suspended&(1<<i) == 0 {
			if repeats[at] = max(repeats[at], o.Consumed[at]) + 1; i == old.head() {
				o.Consumed[at]++
			}
		}
	}
	maps.DeleteFunc(o.Consumed, func(at int64, _ int) bool { return at < o.offset(0) })
	maps.DeleteFunc(repeats, func(at int64, n int) bool { return at < o.offset(0) || n <= o.Consumed[at] })
	if len(repeats) > 0 {
		o.Repeats = repeats
	}
}

// shownCount is the number of earlier deliveries that a consumer is told. Clients and proxies make dead letters by it, so
// only a message's own failures take it to the group's limit of retries.
func shownCount(failures, repeats int, limit int32) int {
	return max(failures, min(repeats, int(limit)-1))
}

// forgetAcksFrom takes back the acks from an offset on.
func (o *orderInfo) forgetAcksFrom(end int64) {
	for i := range o.Offsets {
		if o.offset(i) >= end {
			o.CommitBits &^= 1 << i
		}
	}
	o.Acked = slices.DeleteFunc(o.Acked, func(at int64) bool { return at >= end })
}

// visible is when message i may be popped again.
func (o *orderInfo) visible(i int) int64 {
	return cmp.Or(o.NextVisible[o.offset(i)], o.PopTime+o.Invisible)
}

// blockedUntil is the time until which the queue is blocked, 0 when it is not.
func (o *orderInfo) blockedUntil(now int64) (until int64) {
	for i := range o.Offsets {
		if o.CommitBits&(1<<i) == 0 && o.visible(i) > now {
			until = max(until, o.visible(i))
		}
	}
	return until
}

// shift moves the times at which the messages become visible. PopTime stays, because receipts name it.
func (o *orderInfo) shift(millis int64) {
	next := make(map[int64]int64, len(o.Offsets))
	for i := range o.Offsets {
		next[o.offset(i)] = o.visible(i) + millis
	}
	o.NextVisible, o.LastConsume = next, o.LastConsume+millis
}

func (o *orderInfo) clone() *orderInfo {
	c := *o
	c.NextVisible = maps.Clone(o.NextVisible)
	return &c
}
