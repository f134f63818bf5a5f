package recovery

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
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

// emptyQueues notes which of them are opened.
type emptyQueues struct {
	queue.Reader
	keys, opened []base.QueueKey
}

func (e *emptyQueues) List(p queue.Part) ([]base.QueueKey, error) {
	if p != queue.Entries {
		return nil, nil
	}
	return e.keys, nil
}

func (e *emptyQueues) Extent(s queue.Stream) (base.Range, error) {
	if s.Part == queue.Entries {
		e.opened = append(e.opened, s.QueueKey)
	}
	return base.Range{}, nil
}

// Each step of a check may meet a lone record of a deleted topic, and a slave waits for that step.
func TestSuspectIsSoughtOnlyWhereOneFieldExplainsIt(t *testing.T) {
	possible := []base.QueueKey{{Topic: "Gone", QueueID: 1}, {Topic: "Gone", QueueID: 2}, {Topic: "Gong", QueueID: 1}}
	others := []base.QueueKey{{Topic: "Gong", QueueID: 2}, {Topic: "Other", QueueID: 1}}
	queues := &emptyQueues{keys: append(others, possible...)}
	a := newAudit(testutil.Settings(vfs.NewMem(), "/store"), nil, queues, nil)
	a.checkOrphan(&record.Dispatch{Topic: []byte("Gone"), QueueID: 1, Size: 100})
	require.NoError(t, a.judge())
	require.Equal(t, possible, queues.opened)
}
