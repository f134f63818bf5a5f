package testutil

import (
	"log/slog"
	"path"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// How long tests wait for a condition, and how often they look.
const (
	Wait = 30 * time.Second
	Tick = time.Millisecond
)

// Settings have small files and quick intervals.
func Settings(fs vfs.FS, dir string) *base.Settings {
	o := &base.Settings{RootDir: dir, CommitLogDir: path.Join(dir, "commitlog"), FS: fs, Clock: clock.System,
		Log:                     slog.Default(),
		MappedFileSizeCommitLog: 16 << 10, MappedFileSizeConsumeQueue: 800, MappedFileSizeBatchConsumeQueue: 1840,
		FewQueues: 1024, FileDeleted: func(string) {},
		MaxHashSlotNum: 100, MaxIndexNum: 400, CheckCRCOnRecover: true, PopulateAheadBytes: 16 << 20, ZeroRate: 16 << 20,
		GroupCommitQueue: 1 << 16, TransientStorePoolSize: 5, QueueType: func(string) base.QueueKind { return base.UnknownKind },
		SystemTopic: codec.IsSystemTopic}
	o.Tune(base.Tuning{MaxMessageSize: 8 << 10, FlushIntervalCommitLog: 500 * time.Millisecond, FlushCommitLogLeastPages: 4,
		FlushCommitLogThoroughInterval: 10 * time.Second, SyncFlushTimeout: 5 * time.Second, OSPageCacheBusyTimeout: time.Second,
		CommitIntervalCommitLog: 200 * time.Millisecond, CommitCommitLogThoroughInterval: 200 * time.Millisecond,
		CommitCommitLogLeastPages: 4, WakeCommitWhenPutMessage: true, FlushLeastPagesWhenWarmMapedFile: 4096})
	return o
}

// Retune changes live options.
func Retune(o *base.Settings, change func(t *base.Tuning)) {
	t := *o.Live()
	change(&t)
	o.Tune(t)
}
