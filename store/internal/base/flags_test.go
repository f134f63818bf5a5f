package base

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRunningFlags(t *testing.T) {
	var f Flags
	refusal := func() error { return f.Refusal(FlagsThatStopWrites) }
	require.NoError(t, refusal())
	cause := errors.New("msync said no")
	require.True(t, f.Set(FlagNotWritable, cause))
	require.False(t, f.Set(FlagNotWritable, errors.New("later")))
	require.True(t, f.Set(FlagDiskFull, errors.New("91 %")))
	err := refusal()
	require.ErrorIs(t, err, ErrNotWritable)
	require.ErrorIs(t, err, ErrDiskFull)
	require.ErrorIs(t, err, cause)
	require.NotErrorIs(t, err, ErrClosed)
	require.EqualError(t, err, "store: not writable: a write to the disk failed: msync said no; "+
		"the disk of the CommitLog is too full: 91 %")
	require.True(t, f.Clear(FlagDiskFull))
	require.False(t, f.Clear(FlagDiskFull))
	require.NotErrorIs(t, refusal(), ErrDiskFull)
	require.NoError(t, f.Refusal(FlagDiskFull|FlagPaused), "only what is asked for")
	require.True(t, f.Clear(FlagNotWritable))
	require.NoError(t, refusal())
	f.Set(flagNotReadable, nil)
	require.NoError(t, refusal())
}

// A refusal has its reason, whoever sets and clears flags meanwhile: no other flag's, and never none.
func TestRefusalIsOfOneMoment(t *testing.T) {
	var f Flags
	reasons := map[Flag]error{FlagDiskFull: errors.New("91 %"), FlagPaused: errors.New("handed over")}
	var flipping, asking sync.WaitGroup
	stop := make(chan struct{})
	for flag, why := range reasons {
		flipping.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				f.Set(flag, why)
				f.Clear(flag)
			}
		})
	}
	ask := func(stops Flag, may ...error) {
		asking.Go(func() {
			for range 5000 {
				err := f.Refusal(stops)
				if err != nil && !slices.ContainsFunc(may, func(why error) bool { return errors.Is(err, why) }) {
					t.Errorf("refused without a reason: %v", err)
					return
				}
			}
		})
	}
	ask(FlagsThatStopWrites, reasons[FlagDiskFull], reasons[FlagPaused])
	ask(FlagsUnderLock, reasons[FlagPaused])
	ask(FlagsThatStopCopies)
	ask(FlagsThatStopFlushes)
	asking.Wait()
	close(stop)
	flipping.Wait()
}
