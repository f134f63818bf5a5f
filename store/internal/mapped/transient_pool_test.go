package mapped

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTransientStorePool(t *testing.T) {
	p, err := NewTransientStorePool(2, 16<<10, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	require.Equal(t, 2, p.Available())
	a, b := p.Borrow(), p.Borrow()
	require.NotSame(t, a, b)
	require.Nil(t, p.Borrow())
	require.Zero(t, p.Available())
	p.GiveBack(a)
	require.Same(t, a, p.Borrow(), "the one that came back last")
	p.GiveBack(b)
	p.Close()
	require.Nil(t, p.Borrow())
	p.GiveBack(a)
	require.ErrorContains(t, a.memory.Free(), "closed")
}

// TestPoolLockRefusedIsSaidOnce: more than RLIMIT_MEMLOCK is a warning, not an error.
func TestPoolLockRefusedIsSaidOnce(t *testing.T) {
	var log bytes.Buffer
	p, err := NewTransientStorePool(3, 1<<40, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Skip("no address space: ", err)
	}
	defer p.Close()
	require.LessOrEqual(t, strings.Count(log.String(), "RLIMIT_MEMLOCK"), 1)
}
