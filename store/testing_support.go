package store

import (
	"log/slog"
	"path"
	"time"

	"skylark/internal/clock"
	"skylark/internal/vfs"
)

// How long tests wait for a condition, and how often they look.
const (
	testWait = 30 * time.Second
	testTick = time.Millisecond
)

// testSettings have small files and quick intervals.
func testSettings(fs vfs.FS, dir string) *settings {
	o := &settings{RootDir: dir, CommitLogDir: path.Join(dir, "commitlog"), FS: fs, Clock: clock.System, Log: slog.Default(),
		MappedFileSizeCommitLog: 16 << 10, MappedFileSizeConsumeQueue: 800, MappedFileSizeBatchConsumeQueue: 1840,
		MaxHashSlotNum: 100, MaxIndexNum: 400, CheckCRCOnRecover: true, PopulateAheadBytes: 16 << 20, zeroRate: 16 << 20,
		GroupCommitQueue: 1 << 16, TransientStorePoolSize: 5, QueueType: func(string) queueKind { return unknownKind }}
	o.tune(tuning{MaxMessageSize: 8 << 10, FlushIntervalCommitLog: 500 * time.Millisecond, FlushCommitLogLeastPages: 4,
		FlushCommitLogThoroughInterval: 10 * time.Second, SyncFlushTimeout: 5 * time.Second, OSPageCacheBusyTimeout: time.Second,
		CommitIntervalCommitLog: 200 * time.Millisecond, CommitCommitLogThoroughInterval: 200 * time.Millisecond,
		CommitCommitLogLeastPages: 4, WakeCommitWhenPutMessage: true, FlushLeastPagesWhenWarmMapedFile: 4096})
	return o
}

// retune changes live options.
func retune(o *settings, change func(t *tuning)) {
	t := *o.live()
	change(&t)
	o.tune(t)
}
