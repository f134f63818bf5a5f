package store

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/record"
	"skylark/store/internal/testutil"
)

// TestDeleteTopicWhilePutting: topics are deleted while messages go into them. Whatever is in a queue afterwards is
// numbered from 0 without gaps and is what its record says, also after a restart and after a crash.
func TestDeleteTopicWhilePutting(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, testOptions(fs, "/store"))
	var stop atomic.Bool
	var puts atomic.Int64
	var wg sync.WaitGroup
	for w := range 2 {
		wg.Go(func() {
			for i := 0; !stop.Load(); i++ {
				m := testMessage("Topic", int32(i%2), fmt.Sprintf("%d-%d", w, i))
				m.WaitStoreMsgOK = false
				if r := s.Put(m); r.Status != PutOK {
					t.Errorf("%v %v", r.Status, r.Err)
					return
				}
				puts.Add(1)
			}
		})
	}
	for i := range 30 {
		require.Eventually(t, func() bool { return puts.Load() > int64(i*30) }, testutil.Wait, testutil.Tick)
		require.NoError(t, s.DeleteTopic("Topic"))
	}
	stop.Store(true)
	wg.Wait()
	for i := range 5 {
		mustPut(t, s, testMessage("Topic", int32(i%2), "last"))
	}
	awaitDispatch(t, s)
	want := [2][]string{bodies(t, s, "Topic", 0), bodies(t, s, "Topic", 1)}
	check := func(s *MessageStore) {
		t.Helper()
		for queueID := range int32(2) {
			require.Zero(t, s.MinOffset("Topic", queueID))
			require.EqualValues(t, len(want[queueID]), s.MaxOffset("Topic", queueID))
			require.Equal(t, want[queueID], bodies(t, s, "Topic", queueID))
		}
	}
	crashed := fs.CloneAll()
	closeStore(t, s)
	check(openStore(t, testOptions(fs, "/store")))
	check(openStore(t, testOptions(crashed, "/store")))
}

// TestDispatchTagsCode: what an entry says of its message.
func TestDispatchTagsCode(t *testing.T) {
	o := testutil.Settings(vfs.NewMem(), "/store")
	o.DelayTagsCode = func(level int, storeTimestamp int64) int64 { return storeTimestamp + int64(level)*1000 }
	f := func(topic, tags, delay string, sysFlag int32, want int64) {
		t.Helper()
		m := testMessage(topic, 0, "x")
		m.SysFlag = sysFlag
		m.Properties = codec.AppendProperty(m.Properties, codec.PropTags, tags)
		m.Properties = codec.AppendProperty(m.Properties, codec.PropDelayTimeLevel, delay)
		b, err := codec.AppendRecord(nil, m)
		require.NoError(t, err)
		codec.PatchRecord(b, 4, 5, 6000)
		rec, err := codec.ParseRecord(b, true)
		require.NoError(t, err)
		var d record.Dispatch
		d.Fill(&rec, 5, o)
		require.Equal(t, want, d.TagsCode)
	}
	f("T", "", "", 0, 0)
	f("T", "TagA", "", 0, int64(codec.JavaHash("TagA")))
	f("T", "TagA", "3", 0, int64(codec.JavaHash("TagA")))
	f(codec.ScheduleTopic, "TagA", "3", 0, 9000)
	f(codec.ScheduleTopic, "TagA", "0", 0, int64(codec.JavaHash("TagA")))
	f(codec.ScheduleTopic, "TagA", "x", 0, int64(codec.JavaHash("TagA")))
	f(codec.ScheduleTopic, "", "", 0, 0)
	f("T", "TagA", "", codec.SysFlagTransactionPrepared, 0)
}
