package store

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/testutil"
)

func TestDeletionOfATopicWithoutQueuesIsRemembered(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, testOptions(fs, "/store"))
	end := mustPut(t, s, testMessage("Other", 0, "waits for T")).EndOffset
	require.NoError(t, s.DeleteTopic("T"))
	s, _ = recoverStore(t, killStore(t, fs, s))
	require.Equal(t, map[string]PhyOffset{"T": end}, s.Deletions())
}

func TestReplicaAppliesADeletionEarlyOrLate(t *testing.T) {
	for _, late := range []bool{false, true} {
		master := openStore(t, testOptions(vfs.NewMem(), "/store"))
		fillStore(t, master, 8, "old")
		require.NoError(t, master.DeleteTopic("T"))
		mustPut(t, master, testMessage("T", 0, "new"))

		fs := vfs.NewMem()
		slave := followerStore(t, testOptions(fs, "/store"))
		if !late {
			require.NoError(t, slave.DeleteTopicBefore("T", master.DeletedBefore("T")))
		}
		copyLog(t, master, slave, 0, 4096, rand.New(rand.NewPCG(1, 1)))
		awaitDispatch(t, slave)
		require.NoError(t, slave.DeleteTopicBefore("T", master.DeletedBefore("T")))
		for range 2 {
			require.Equal(t, []string{"new"}, bodies(t, slave, "T", 0))
			require.Empty(t, bodies(t, slave, "T", 1))
			fs = killStore(t, fs, slave)
			slave, _ = recoverStore(t, fs)
		}
	}
}

// The messages of a topic that was made again may be unconfirmed when a replica leads, and the deletion may not be applied yet.
func TestNewMasterNumbersOnInATopicThatWasMadeAgain(t *testing.T) {
	f := func(name string, old int, steps ...string) {
		t.Run(fmt.Sprint(name, old, steps), func(t *testing.T) {
			options := func() Options {
				o := testOptions(vfs.NewMem(), "/store")
				o.EnableLmq, o.EnableMultiDispatch = true, true
				return o
			}
			put := func(s *MessageStore, body string) PhyOffset {
				m := testMessage("T", 0, body)
				m.Properties = codec.AppendProperty(nil, codec.PropInnerMultiDispatch, "%LMQ%a")
				return mustPut(t, s, m).EndOffset
			}
			master, o := openStore(t, options()), options()
			for range old {
				put(master, "old")
			}
			awaitDispatch(t, master)
			require.NoError(t, master.DeleteTopic(name))
			put(master, "first")
			end, deleted := put(master, "second"), master.DeletedBefore(name)

			o.ConfirmedOnly = true
			s := followerStore(t, o)
			confirm := func(to PhyOffset) {
				s.SetConfirmed(to)
				s.Dispatch()
				require.Eventually(t, func() bool { return s.DispatchedWhere() == to }, testutil.Wait, testutil.Tick)
			}
			copyLog(t, master, s, 0, 4096, rand.New(rand.NewPCG(1, 1)))
			confirm(deleted)
			for _, step := range steps {
				map[string]func(){"lead": func() { require.NoError(t, s.Lead()) }, "confirm": func() { confirm(end) },
					"delete": func() { require.NoError(t, s.DeleteTopicBefore(name, deleted)) }}[step]()
			}
			require.EqualValues(t, 2, s.NextOffset(name, 0))
			confirm(put(s, "third"))
			require.Equal(t, []QueueOffset{0, 3}, []QueueOffset{s.MinOffset(name, 0), s.MaxOffset(name, 0)})
		})
	}
	for _, name := range []string{"T", "%LMQ%a"} {
		for old := 1; old <= 3; old++ {
			f(name, old, "delete", "lead")
			f(name, old, "lead", "delete")
			f(name, old, "lead", "confirm", "delete")
			f(name, old, "confirm", "lead", "delete")
		}
	}
}

func TestDeletionOfALightQueueExpiresWithTheLog(t *testing.T) {
	s, _ := cleanStore(t, vfs.NewMem(), nil)
	for _, name := range []string{"%LMQ%old", "%LMQ%new"} {
		for range 2 {
			mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 6<<10)))
		}
		require.NoError(t, s.DeleteTopic(name))
	}
	awaitDispatch(t, s)
	require.Len(t, s.Deletions(), 2)
	age(t, s, 1)
	s.DeleteExpiredFiles()
	require.Eventually(t, func() bool { return s.DeletedBefore("%LMQ%old") == 0 }, testutil.Wait, testutil.Tick)
	require.NotZero(t, s.DeletedBefore("%LMQ%new"))
}
