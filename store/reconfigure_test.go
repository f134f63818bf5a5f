package store

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
	"skylark/store/internal/queue"
)

func TestReconfigureTakesEffectAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(vfs.NewMem(), "/store")
		o.FlushIntervalCommitLog, o.CleanResourceInterval = time.Hour, time.Hour
		s := openStore(t, o)
		fillStore(t, s, 200, "m")
		elapse(3 * time.Second)
		require.Zero(t, s.FlushedWhere())
		require.Equal(t, "0", s.RuntimeInfo()["scrubPasses"])

		o.MaxMessageSize, o.MaxTransferCountInMemory, o.ScrubBytesPerSecond = 10, 3, 1<<20
		o.FlushIntervalCommitLog, o.FlushCommitLogThoroughInterval = time.Second, time.Second
		s.Reconfigure(o)
		require.Equal(t, MessageIllegal, s.Put(testMessage("T", 0, "eleven byte")).Status)
		var res GetResult
		s.Get(&GetRequest{Topic: "T", MaxMsgs: 32}, &res)
		res.Messages.Release()
		require.Equal(t, 3, res.Count)
		elapse(3 * time.Second)
		require.Equal(t, s.MaxPhyOffset(), s.FlushedWhere())
		require.Equal(t, "1", s.RuntimeInfo()["scrubPasses"])
		require.Zero(t, s.MinPhyOffset())

		o.FileReservedTime, o.CleanResourceInterval, o.DeleteWhen = time.Second, time.Second, fmt.Sprint(time.Now().Hour())
		s.Reconfigure(o)
		elapse(3 * time.Second)
		require.Positive(t, s.MinPhyOffset())
	})
}

func TestNegativeOptionsMeanZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(vfs.NewMem(), "/store")
		o.FlushIntervalCommitLog, o.FlushCommitLogThoroughInterval = time.Second, time.Hour
		o.FlushCommitLogLeastPages, o.FlushConsumeQueueLeastPages, o.AccessMessageInMemoryMaxRatio = -1, -1, -1
		s := openStore(t, o)
		mustPut(t, s, testMessage("T", 0, "first"))
		mustPut(t, s, testMessage("T", 0, "last"))
		elapse(3 * time.Second)
		require.Equal(t, s.MaxPhyOffset(), s.FlushedWhere())
		require.Equal(t, s.LastStoreTime(), s.checkpoint.LogTime())
		var res GetResult
		s.Get(&GetRequest{Topic: "T", MaxMsgs: 1}, &res)
		res.Messages.Release()
		require.Equal(t, 1, res.Count)
		require.True(t, res.SuggestSlave)
	})
}

func TestIndexPausesAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(vfs.NewMem(), "/store")
		o.MessageIndexEnable = false
		s := openStore(t, o)
		for i, want := range []int{0, 2, 2, 4} {
			o.MessageIndexEnable = i%2 == 1
			s.Reconfigure(o)
			synctest.Wait()
			m := testMessage("T", 0, "m")
			m.Properties = codec.AppendProperty(nil, codec.PropKeys, "key")
			mustPut(t, s, m)
			elapse(time.Second)
			recs, _, _ := s.QueryByKey("T", "key", 10, 0, 1<<60)
			require.Len(t, recs, want)
		}
	})
}

func TestSwitchingOffAnIndexThatCannotBeWrittenLetsSendsIn(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EIO} { // the second one also starts a rebuild
		synctest.Test(t, func(t *testing.T) {
			var failing atomic.Bool
			o := testOptions(errorfs.Wrap(vfs.NewMem(), errorfs.Func(func(op errorfs.Op) error {
				if failing.Load() && op.Kind == errorfs.OpWrite && strings.Contains(op.Path, "/index/") {
					return cause
				}
				return nil
			})), "/s")
			s := openStore(t, o)
			put := func() PutStatus {
				m := testMessage("T", 0, "m")
				m.Properties = codec.AppendProperty(nil, codec.PropKeys, "key")
				defer elapse(5 * time.Second)
				return s.Put(m).Status
			}
			enable := func(on bool) {
				o.MessageIndexEnable = on
				s.Reconfigure(o)
				elapse(5 * time.Second)
			}
			require.Equal(t, PutOK, put())
			failing.Store(true)
			require.Equal(t, PutOK, put())
			require.Equal(t, ServiceNotAvailable, put())
			enable(false)
			require.Equal(t, PutOK, put(), "%v", cause)
			failing.Store(false)
			enable(true)
			recs, _, _ := s.QueryByKey("T", "key", 10, 0, 1<<60)
			require.Len(t, recs, 3, "%v", cause)
		})
	}
}

func TestLightDispatchAndUnitsAreLive(t *testing.T) {
	o := extOptions(vfs.NewMem())
	o.EnableLmq = true
	s := openStore(t, o)
	put := func(light string) {
		m := testMessage("T", 0, "m")
		m.Properties = codec.AppendProperty(nil, codec.PropInnerMultiDispatch, light)
		mustPut(t, s, m)
		awaitDispatch(t, s)
	}
	put("%LMQ%before")
	o.EnableMultiDispatch, o.EnableConsumeQueueExt = true, false
	s.Reconfigure(o)
	put("%LMQ%after")
	require.Zero(t, s.MaxOffset("%LMQ%before", 0))
	require.EqualValues(t, 1, s.MaxOffset("%LMQ%after", 0))
	for q, hasUnit := range []bool{true, false} {
		e, ok := fileQueues(s).Find("T", 0).Entry(int64(q))
		require.True(t, ok)
		require.Equal(t, hasUnit, queue.IsExtAddress(e.TagsCode))
	}
}
