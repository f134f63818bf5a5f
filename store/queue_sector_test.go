package store

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// A sector can begin inside an entry, which then keeps its place in the log and loses only its tags code.
func TestZeroedSectorOfAQueueChangesNoTagsCode(t *testing.T) {
	const count, fileBytes = 400, 170 * queue.RefBytes
	sizes := func(o *Options) { o.MappedFileSizeConsumeQueue = fileBytes }
	synctest.Test(t, func(t *testing.T) {
		fs, k := vfs.NewMem(), specimenQueues[0]
		s := new(quorum).start(t, fs, sizes)
		for i := range count {
			m := testMessage(k.Topic, k.QueueID, fmt.Sprint(i))
			m.Properties = []byte("TAGS\x01t\x02")
			mustPut(t, s, m)
		}
		awaitDispatch(t, s)
		closeStore(t, s)
		for _, from := range []int64{0, fileBytes} {
			name := k.Dir("/store/consumequeue") + "/" + mapped.OffsetFileName(from)
			for at := int64(0); at+commitlog.SectorBytes <= fileBytes; at += commitlog.SectorBytes {
				damaged, r := fs.CloneAll(), reader{}
				require.NoError(t, damaged.Corrupt(name, at, commitlog.SectorBytes, zeroOut))
				again := damaged.CloneAll()
				r.readFor(new(quorum).start(t, damaged, sizes), k, time.Minute)
				require.Equal(t, count, r.count, "the sector at %d of %s", at, name)
				s, listed := new(quorum).start(t, again, sizes), 0
				for listed < count {
					entries := s.QueueEntries(k.Topic, k.QueueID, QueueOffset(listed), 32)
					require.NotEmpty(t, entries)
					for _, e := range entries { // POP tells its records apart by this code, and delays are stored in it
						require.Equal(t, codec.TagsCode([]byte("t")), e.TagsCode, "entry %d", listed)
						listed++
					}
				}
			}
		}
	})
}

// A tag's hash has 32 bits, and an entry stores it with its sign in 64.
func TestTagsCodeThatNoTagHasHidesNoMessage(t *testing.T) {
	const count, flipped = 40, 3
	synctest.Test(t, func(t *testing.T) {
		fs, k := vfs.NewMem(), specimenQueues[0]
		s := new(quorum).start(t, fs, func(*Options) {})
		for i := range count {
			m := testMessage(k.Topic, k.QueueID, fmt.Sprint(i))
			m.Properties = []byte("TAGS\x01t\x02")
			mustPut(t, s, m)
		}
		awaitDispatch(t, s)
		for bit := 31; bit < 64; bit++ {
			flip := func() {
				require.NoError(t, fs.Corrupt(k.Dir("/store/consumequeue")+"/"+mapped.OffsetFileName(0),
					int64((flipped+1)*queue.RefBytes-1-bit/8), 1, func(b []byte) { b[0] ^= 1 << (bit % 8) }))
			}
			flip()
			var r reader
			r.readFor(s, k, time.Minute)
			require.Equal(t, count, r.count, "bit %d", bit)
			flip()
		}
	})
}

// What a zeroed sector leaves of an address is that of the first unit. The queue's end is rebuilt behind such an entry.
func TestZeroedSectorOfAQueueGivesNoEntryTheUnitOfAnother(t *testing.T) {
	const cutAt = 3 * commitlog.SectorBytes // in the middle of a tags code
	units := func(o *Options) { o.MappedFileSizeConsumeQueue, o.EnableConsumeQueueExt = 170*queue.RefBytes, true }
	for name, count := range map[string]int{"in the middle": 160, "at the end": 100} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, k, r := vfs.NewMem(), specimenQueues[0], reader{}
				s := new(quorum).start(t, fs, units)
				const tagged = cutAt / queue.RefBytes
				for i := range count {
					m := testMessage(k.Topic, k.QueueID, fmt.Sprint(i))
					if i >= 1 && i <= tagged {
						m.Properties = []byte("TAGS\x01t\x02")
					}
					mustPut(t, s, m)
				}
				awaitDispatch(t, s)
				closeStore(t, s)
				file := k.Dir("/store/consumequeue") + "/" + mapped.OffsetFileName(0)
				require.NoError(t, fs.Corrupt(file, cutAt, commitlog.SectorBytes, zeroOut))
				r.readFor(new(quorum).start(t, fs, units), k, time.Minute)
				require.Equal(t, tagged, r.count)
			})
		})
	}
}

// lastBitSet is a filter whose bit is in the last byte of a bit map.
type lastBitSet struct{ onlyTag }

func (lastBitSet) MatchProperties([]byte) bool { return true }
func (lastBitSet) MatchUnit(_ int64, bitMap []byte) bool {
	return len(bitMap) == 0 || bitMap[len(bitMap)-1] != 0
}

// A page can begin inside a bit map. Zeros there would leave a valid unit that matches no filter.
func TestClearingABadPageOfUnitsHidesNoMessage(t *testing.T) {
	const count = 200
	units := func(o *Options) {
		o.EnableConsumeQueueExt, o.MappedFileSizeConsumeQueueExt = true, 4*vfs.PageSize
		o.CalcFilterBitMap = func(dst, _, _ []byte) []byte { return append(dst, bytes.Repeat([]byte{1}, 30)...) }
	}
	synctest.Test(t, func(t *testing.T) {
		fs, k := vfs.NewMem(), specimenQueues[0]
		load := func(s *MessageStore) {
			for range count {
				m := testMessage(k.Topic, k.QueueID, "body")
				m.Properties = []byte("TAGS\x01t\x02")
				mustPut(t, s, m)
			}
			awaitDispatch(t, s)
		}
		s := new(quorum).start(t, fs, units)
		load(s)
		closeStore(t, s)

		file := k.Dir("/store/consumequeue_ext") + "/" + mapped.OffsetFileName(0)
		o, _ := damageOptions(errorfs.Wrap(fs, errorfs.Func(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpRead && op.Path == file && op.Off < 2*vfs.PageSize && op.Off+op.N > vfs.PageSize {
				return syscall.EIO
			}
			return nil
		})))
		units(&o)
		s, err := lockStore(o)
		require.NoError(t, err)
		cleared, err := s.clearUnreadableQueues()
		require.NoError(t, errors.Join(err, s.release()))
		require.True(t, cleared)

		s = new(quorum).start(t, fs, units)
		load(s)
		var res GetResult
		found := 0
		for at := QueueOffset(0); at < 2*count; at = res.NextOffset {
			s.Get(&GetRequest{Topic: k.Topic, QueueID: k.QueueID, Offset: at, MaxMsgs: 32, AllowCold: true,
				Filter: lastBitSet{"t"}}, &res)
			found += res.Count
			res.Messages.Release()
			require.Greater(t, res.NextOffset, at)
		}
		require.Equal(t, 2*count, found)
	})
}
