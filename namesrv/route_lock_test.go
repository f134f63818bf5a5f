package namesrv

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWriterLetsReadersButNoWritersIn(t *testing.T) {
	var l routeLock
	var read, written atomic.Bool
	var wg sync.WaitGroup
	l.Lock()
	wg.Go(func() { l.Lock(); written.Store(true); l.Unlock() })
	wg.Go(func() { l.RLock(); read.Store(true); l.RUnlock() })
	for !read.Load() {
		l.step()
	}
	require.False(t, written.Load())
	l.Unlock()
	wg.Wait()
}
