package consume

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/vfs"
)

func TestResetDuringAReadVoidsThePullsCommit(t *testing.T) {
	var onRead atomic.Pointer[func()]
	fs := vfs.NewMemWith(vfs.MemOptions{Resident: func(name string, _, _ int64) (bool, error) {
		if f := onRead.Load(); f != nil && strings.Contains(name, "/commitlog/") {
			(*f)()
		}
		return true, nil
	}})
	synctest.Test(t, func(t *testing.T) {
		e := servicetest.Open(t, fs, "")
		e.Put("consumed")
		e.Put("unread")
	})
	synctest.Test(t, func(t *testing.T) {
		e := servicetest.Open(t, fs, "")
		svc := newService(t, e)
		q, got := longPoll(t, e, 1)
		q.Header.SysFlag, q.Header.CommitOffset = q.Header.SysFlag|codec.PullFlagCommitOffset, 1
		onRead.Store(new(func() { require.NoError(t, svc.o.Resets.Assign(pop.GroupQueue{Topic: "T", Group: "g"}, 0, nil, nil)) }))
		require.True(t, svc.Pull(q))
		onRead.Store(nil)
		require.Equal(t, []int{codec.RespSuccess}, got.codes)
		require.True(t, e.Offsets.HasReset("T", "g", 0))
		require.Equal(t, map[int32]codec.QueueOffset{0: 0}, e.Offsets.Offsets("g", "T"))
	})
}
