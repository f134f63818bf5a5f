package recovery

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/testutil"
)

type listCounter struct {
	queue.Reader
	lists int
}

func (l *listCounter) List(queue.Part) ([]base.QueueKey, error) {
	l.lists++
	return nil, nil
}

// A stop cancels the scrubber's read, and must not wait for a search through a million queues.
func TestCancelledReadIsNoDamage(t *testing.T) {
	o, queues := testutil.Settings(vfs.NewMem(), "/store"), &listCounter{}
	o.MappedFileSizeCommitLog = 1 << 16
	a := newAudit(o, []int64{0}, queues, nil)
	a.log.Read = func([]byte, int64) error { return context.Canceled }
	require.ErrorIs(t, a.run(0, 4096), context.Canceled)
	require.Zero(t, queues.lists)
}
