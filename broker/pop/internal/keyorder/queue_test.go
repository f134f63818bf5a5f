package keyorder

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/varint"
)

// modelMessage is what the rules say of one message, without any index.
type modelMessage struct {
	key                   Key
	until                 int64
	deliveries            int
	open, acked, finished bool
}

type model []*modelMessage

func (all model) pick(n int, now int64) (offsets []codec.QueueOffset) {
	seen, alone := map[Key]bool{}, false
	for i, m := range all {
		locks := func(o *modelMessage) bool { return o.key == m.key && o.open && !o.acked && o.until > now }
		if m.finished || slices.ContainsFunc(all, locks) || alone && !seen[m.key] {
			continue
		}
		suspect := !seen[m.key] && m.open && m.deliveries > 1
		if len(offsets) == n || suspect && offsets != nil {
			break
		}
		offsets, seen[m.key], alone = append(offsets, codec.QueueOffset(i)), true, alone || suspect
	}
	return offsets
}

func (all model) deliver(offsets []codec.QueueOffset, until int64) {
	for _, at := range offsets {
		all[at].deliveries++
	}
	for i, m := range all {
		if !m.finished && slices.ContainsFunc(offsets, func(at codec.QueueOffset) bool { return all[at].key == m.key }) {
			m.open, m.acked, m.until = slices.Contains(offsets, codec.QueueOffset(i)), false, until
		}
	}
}

func (all model) unfinished() (offsets []codec.QueueOffset) {
	waits := map[Key]bool{}
	for i, m := range all {
		if m.finished = m.acked && !waits[m.key]; !m.finished {
			waits[m.key], offsets = true, append(offsets, codec.QueueOffset(i))
		}
	}
	return offsets
}

func offsetsFrom(q *Queue, from codec.QueueOffset) (offsets []codec.QueueOffset) {
	for m := range q.All {
		if m.Offset >= from {
			offsets = append(offsets, m.Offset)
		}
	}
	return offsets
}

// One replica is saved and loaded all the time, and another misses some changes.
func TestQueueFollowsTheModel(t *testing.T) {
	for seed := range uint64(20) {
		random, q := rand.New(rand.NewPCG(seed, 0)), New(0)
		var all model
		from := map[codec.PhyOffset]codec.QueueOffset{}
		var reloaded, lossy *Queue
		for now := int64(1); now < 600; now++ {
			c, until := Change{Op: Add, Next: q.Next + 1}, now+random.Int64N(60)
			open := slices.DeleteFunc(slices.Collect(q.All), func(m *Message) bool { return m.Pop == nil || m.Acked })
			random.Shuffle(len(open), func(i, j int) { open[i], open[j] = open[j], open[i] })
			switch step, n := random.IntN(10), 1+random.IntN(6); {
			case step < 2:
				c = Change{Op: Deliver, Time: now, Attempt: AttemptOf(fmt.Sprint(now))}
				c.Offsets, _ = q.Pick(n, now, 16, false)
				require.Equal(t, all.pick(n, now), c.Offsets, "seed %d", seed)
				all.deliver(c.Offsets, until)
			case step < 4 && len(open) > 0:
				open = open[:min(n, len(open))]
				for _, m := range open {
					all[m.Offset].acked = true
				}
				c = q.Acknowledge(open)
			case step < 5 && len(open) > 0:
				c, all[open[0].Offset].until = Change{Op: Delay, Offsets: []codec.QueueOffset{open[0].Offset}}, until
			default:
				c.Added = []Added{{Offset: q.Next, Key: Key(random.Uint64N(1 + seed))}}
				all = append(all, &modelMessage{key: c.Added[0].Key})
			}
			c.Previous, c.From = q.Last, q.Next
			read, err := ParseChange(c.Append(nil))
			require.NoError(t, err)
			p := codec.PhyOffset(now)
			q, reloaded = q.Apply(&c, p, until), reloaded.Apply(&read, p, until).Apply(&read, p, until)
			from[p] = c.From
			require.LessOrEqual(t, from[q.Origin], q.Floor())
			require.Equal(t, all.unfinished(), offsetsFrom(q, 0), "seed %d", seed)
			require.Equal(t, q.Append(nil, 0), reloaded.Append(nil, 0))
			if reloaded = Read(&varint.Reader{Rest: reloaded.Append(nil, now)}, now); c.Op == Deliver {
				require.Equal(t, c.Offsets, reloaded.HeldBy(fmt.Sprint(now)))
			}
			if random.IntN(100) > 0 {
				lossy = lossy.Apply(&read, p, until)
				require.Equal(t, offsetsFrom(q, lossy.Base), offsetsFrom(lossy, 0))
			}
		}
	}
}

func TestReplicaWithAnyPartOfARestatementSkipsNothing(t *testing.T) {
	for written := range 4 {
		for missed := range written + 2 {
			q := New(0).Apply(&Change{Op: Add, Next: 9, Added: []Added{{Offset: 1}, {Offset: 3}, {Offset: 6, Key: 1}}}, 1, 0)
			changes := slices.Concat([]Change{{Op: Deliver, From: 9, Offsets: []codec.QueueOffset{1, 3}}}, q.Restate(1)[:written],
				[]Change{{Op: Ack, From: 9, Offsets: []codec.QueueOffset{3}}})
			var late *Queue
			for i, c := range changes {
				c.Previous = q.Last
				if q = q.Apply(&c, q.Last+1, 0); i >= missed {
					late = late.Apply(&c, q.Last, 0)
				}
			}
			require.Equal(t, []int{3, 1}, []int{q.Len(), q.Held()})
			require.Equal(t, offsetsFrom(q, late.Base), offsetsFrom(late, 0))
			require.Equal(t, written == 3 && missed <= 1, late.Floor() == q.Floor())
			for m := range late.All {
				require.False(t, m.Acked, "it must follow the first of its key again")
			}
		}
	}
}

// Whatever a file and a record say, all messages can be finished.
func FuzzQueue(f *testing.F) {
	q := New(0).Apply(&Change{Op: Add, Added: []Added{{Offset: 0}, {Offset: 1, Key: 1}, {Offset: 2}}}, 1, 0)
	f.Add(q.Append(nil, 0), (&Change{Op: Deliver, Previous: 1, Offsets: []codec.QueueOffset{0, 2}, Attempt: 1}).Append(nil))
	f.Fuzz(func(t *testing.T, saved, record []byte) {
		c, err := ParseChange(record)
		q := Read(&varint.Reader{Rest: saved}, 0)
		if err != nil || q == nil || q.Last > 1<<60 {
			return
		}
		q = q.Apply(&c, q.Last+1, 0)
		for range q.Len() {
			picked, _ := q.Pick(2, math.MaxInt64, 1, false)
			q = q.Apply(&Change{Op: Ack, Previous: q.Last, Finished: picked}, q.Last+1, 0)
		}
		require.Zero(t, q.Len()+q.Held()+q.keys.size+len(q.attempts))
	})
}
