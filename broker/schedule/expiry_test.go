package schedule

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLevelGoesOnAfterItsFirstMessagesExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, setup{fs: newFS(t)})
		for range 2 { // one to a file
			s.put(3, strings.Repeat("x", 40<<10), "")
		}
		after(time.Second)
		require.NoError(t, s.fs.Chtimes("/data/commitlog/00000000000000000000", time.Now().Add(-100*time.Hour)))
		s.store.DeleteExpiredFiles()
		after(10 * time.Second)
		require.Len(t, s.delivered(), 1)
	})
}
