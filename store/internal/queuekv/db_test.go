package queuekv

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func testDB(t *testing.T, fs vfs.FS) *DB {
	o := testutil.Settings(fs, "/store")
	o.Log = slog.New(slog.DiscardHandler)
	d := New(o).(*DB)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

// randomChange changes a model of a stream.
func randomChange(rnd *rand.Rand, s queue.Stream, model []byte) (queue.Change, []byte) {
	c := queue.Change{Stream: s, Pos: rnd.Int64N(int64(len(model)) + 1),
		Data: bytes.Repeat([]byte{byte(1 + rnd.IntN(255))}, 1+rnd.IntN(7000))}
	switch rnd.IntN(8) {
	case 0:
		c.Op, model = queue.DropFrom, model[:c.Pos]
	case 1:
		c.Op = queue.DropBefore
		clear(model[:c.Pos-c.Pos%pageBytes(s.Part)])
	case 2:
		c.Op, c.Data = queue.Overwrite, c.Data[:copy(model[c.Pos:], c.Data)]
	default:
		c.Op, c.Pos, model = queue.Append, int64(len(model)), append(model, c.Data...)
	}
	return c, model
}

// What Apply has confirmed stays, through compactions, power cuts, a full disk and failing syncs.
func TestStreamsEqualTheirModel(t *testing.T) {
	rnd, fs := rand.New(rand.NewPCG(1, 1)), vfs.NewMem()
	d := testDB(t, fs)
	keys := []base.QueueKey{{Topic: "T"}, {Topic: "T", QueueID: 256}, {Topic: "TT"}}
	models, failures := make([][]byte, len(keys)), 0
	for step := range 200 {
		changes := make([]queue.Change, len(keys))
		for i, k := range keys {
			changes[len(keys)-1-i], models[i] = randomChange(rnd, queue.Stream{QueueKey: k}, models[i])
		}
		var syncs atomic.Int32
		if failAt := rnd.Int32N(12); step%4 == 0 {
			fs.FailSyncs(func(string) error {
				if syncs.Add(1) > failAt {
					return syscall.EIO
				}
				return nil
			})
		} else if step%4 == 1 {
			fs.SetLimit(fs.UsedBytes() + int64(failAt)*1024 + 1)
		}
		for tries := 0; d.Apply(changes...) != nil; tries++ {
			require.Less(t, tries, 5)
			if failures++; tries > 0 {
				fs.FailSyncs(nil)
				fs.SetLimit(0)
			}
		}
		fs.FailSyncs(nil)
		if fs.SetLimit(0); step%7 == 3 {
			fs = fs.CrashClone(rnd.Uint64())
			d = testDB(t, fs)
		}
		for i, k := range keys {
			want := slices.Concat(models[i], make([]byte, 9000))
			from := rnd.IntN(len(models[i]) + 1)
			got := make([]byte, len(want)-from)
			require.NoError(t, d.ReadAt(queue.Stream{QueueKey: k}, got, int64(from)))
			require.True(t, bytes.Equal(want[from:], got), "step %d, %v", step, k)
		}
	}
	require.Positive(t, failures)
	require.NoError(t, d.RemoveTopic("T", queue.Parts...))
	left, err := d.List(queue.Entries)
	require.NoError(t, err)
	require.Equal(t, keys[2:], left)
}

// FuzzPage: no key or value causes a panic, and a part of a page reads as it does in the whole.
func FuzzPage(f *testing.F) {
	f.Add(appendPatch(appendPatch(nil, 3, []byte("abcdef")), 5, []byte("x")), uint8(4))
	f.Add(keyOf(queue.Stream{QueueKey: base.QueueKey{Topic: "T"}}, 5120), uint8(0))
	f.Fuzz(func(t *testing.T, data []byte, from uint8) {
		if k, pos, err := parseKey(data); err == nil {
			require.Equal(t, data, keyOf(queue.Stream{QueueKey: k, Part: queue.Part(data[0])}, pos))
		}
		whole, part := make([]byte, 300), make([]byte, 20)
		if applyPatches(whole, 0, data) == nil {
			require.NoError(t, applyPatches(part, int64(from), data))
			require.Equal(t, whole[from:][:20], part)
		}
	})
}
