package retire

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

const closedState = `{"phase":"closed","spans":{"3":[{"first":10,"last":20}]}}`

func TestReplicaKeepsWhatItIsTold(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		o := Options{Config: e.Config, FS: e.FS, Clock: e.Clock, Self: e.Self, Store: e.Store}
		load := func() *Service {
			svc, err := New(o)
			require.NoError(t, err)
			return svc
		}
		require.NoError(t, load().Shared().Apply(tablelog.Entries{"state": []byte(closedState)}))
		svc := load()
		servicetest.Refused(t, codec.RespServiceNotAvailable, svc.Writable("T"))
		require.NoError(t, svc.Writable(codec.RetryTopic("g")))
		for at, want := range map[codec.PhyOffset]bool{9: false, 10: true, 20: true, 21: false} {
			require.Equal(t, want, svc.Passed(3, "T", at))
			require.False(t, svc.Passed(4, "T", at) || svc.Passed(3, codec.RetryTopic("g"), at))
		}

		require.NoError(t, svc.Shared().Apply(tablelog.Entries{"state": nil})) // it was never confirmed
		require.NoError(t, load().Writable("T"))
		require.Empty(t, load().Shared().Snapshot())
		servicetest.Refused(t, codec.RespInvalidParameter, errorOf(svc.Change("closed")))
		servicetest.Refused(t, codec.RespInvalidParameter, errorOf(svc.Change("gone")))

		require.NoError(t, vfs.WriteFileAtomic(e.FS, svc.table.file, []byte(closedState[:20]), false))
		require.ErrorContains(t, errorOf(New(o)), "retirement.json")
	})
}

func errorOf[T any](_ T, err error) error { return err }

func FuzzState(f *testing.F) {
	f.Add([]byte(closedState))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s, err := parseState(text); err == nil {
			require.True(t, s.Spans != nil && s.Takers != nil)
			text, err = json.Marshal(s)
			require.NoError(t, err)
			require.NoError(t, errorOf(parseState(text)))
		}
	})
}
