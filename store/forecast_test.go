package store

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// The log grows by a file in five minutes. The first message goes when the forecast has said, or a little later.
func TestForecastComesTrue(t *testing.T) {
	for name, change := range map[string]func(o *Options){
		"age at any hour": func(o *Options) { o.FileReservedTime, o.DeleteAtAnyHour = 30*time.Minute, true },
		"age at its hour": func(o *Options) {
			o.FileReservedTime, o.DeleteWhen = time.Minute, fmt.Sprint(time.Now().Add(time.Hour).Hour())
		},
		"size": func(o *Options) { o.LogMaxBytes = 8 * 16 << 10 },
		"disk": func(o *Options) { o.CleanFileForciblyEnable = true },
	} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewMem()
			s, _ := cleanStore(t, fs, func(o *Options) {
				o.CleanResourceInterval, o.FlushIntervalCommitLog, o.FlushIntervalConsumeQueue = time.Minute, time.Minute, time.Minute
				change(o)
			})
			left, cause, minute := time.Duration(0), "", 0
			for ; s.MinPhyOffset() == 0 && minute < 100; minute++ {
				putFifths(t, s, "T", 1)
				if free := uint64(160<<10 - s.MaxPhyOffset()); name == "disk" {
					fs.SetUsage(new(vfs.NewDiskUsage(160<<10, free, free)))
				}
				<-time.After(time.Minute)
				if synctest.Wait(); minute == 12 {
					left, cause = s.ForecastDeletion()("T", 0, 0, 13*time.Minute)
				}
			}
			require.Equal(t, strings.Fields(name)[0], cause)
			require.InDelta(t, minute-3, 13+left.Minutes(), 4, name)
		})
	}
}

func TestLogLimitKeepsWhatIsNotConfirmed(t *testing.T) {
	s, _ := cleanStore(t, vfs.NewMem(), func(o *Options) { o.LogMaxBytes, o.ConfirmedOnly = 32<<10, true })
	s.ConfirmTo(0)
	putFifths(t, s, "T", 25)
	s.clean.Round()
	require.Zero(t, s.MinPhyOffset())
	require.Equal(t, "replication", s.RuntimeInfo()["commitLogHeldBy"])
	s.ConfirmTo(s.MaxPhyOffset())
	awaitDispatch(t, s)
	s.clean.Round()
	require.EqualValues(t, 48<<10, s.MinPhyOffset())
}
