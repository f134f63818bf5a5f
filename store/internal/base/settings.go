package base

import (
	"fmt"
	"log/slog"
	"path"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
	"skylark/internal/vfs"
)

// Settings are the options as the parts of a store see them, with defaults filled in. Each field is documented at
// store.Options or store.Listener, under the same name. They never change; those that can are in the tuning.
type Settings struct {
	RootDir                         string
	CommitLogDir                    string
	KeepDeletions                   bool     // at a start: a tier may hold retries of their messages
	JoinedLogDirs                   []string // what CommitLogDir stands for, if it is a list
	MappedFileSizeCommitLog         int64
	MappedFileSizeConsumeQueue      int64
	MappedFileSizeBatchConsumeQueue int64
	KeyValueQueues                  bool
	FewQueues                       int
	EnableLmq                       bool
	MaxLmqConsumeQueueNum           func() int
	EnableConsumeQueueExt           bool
	MappedFileSizeConsumeQueueExt   int64
	BitMapLengthConsumeQueueExt     int
	CalcFilterBitMap                func(dst, topic, properties []byte) []byte
	MaxHashSlotNum                  int
	MaxIndexNum                     int
	MessageIndexSafe                bool
	MaxTopicLength                  int
	CheckCRCOnRecover               bool
	AppendPropCRC                   bool
	ForceVerifyPropCRC              bool
	MemoryBytes                     int64
	PopulateAheadBytes              int64
	TransientStorePoolEnable        bool
	TransientStorePoolSize          int
	GroupCommitQueue                int
	ConfirmedOnly                   bool
	DelayTagsCode                   func(level int, storeTimestamp int64) int64
	Offline                         bool
	NoPrewrite                      bool
	ZeroRate                        int64
	FS                              vfs.FS
	Clock                           clock.Clock
	Log                             *slog.Logger

	SyncFlush   bool
	QueueType   func(topic string) QueueKind
	SystemTopic func(topic string) bool
	Truncated   func(file string, pos, bytes int64, reason string)
	FileDeleted func(path string)
	DiskFull    func(path string, usedRatio float64, refuse bool)
	WriteError  func(err error)

	current atomic.Pointer[Tuning]
}

// Tuning is an immutable snapshot of the options that can change while a store runs.
type Tuning struct {
	EnableMultiDispatch           bool
	PauseConsumeQueueExt          bool // new entries get no units; older units are still read
	MessageIndexEnable            bool
	MaxMessageSize                int
	MaxMsgsNumBatch               int
	MaxFilterMessageSize          int
	MaxTransferBytesInMemory      int
	MaxTransferCountInMemory      int
	MaxTransferBytesOnDisk        int
	MaxTransferCountOnDisk        int
	AccessMessageInMemoryMaxRatio int
	AccessMessageInMemoryHotRatio int
	ColdDataFlowControlEnable     bool
	ColdDataScanEnable            bool
	ColdDataCheckInterval         time.Duration

	FlushIntervalCommitLog           time.Duration
	FlushCommitLogLeastPages         int
	FlushCommitLogThoroughInterval   time.Duration
	FlushIntervalConsumeQueue        time.Duration
	FlushConsumeQueueLeastPages      int
	FlushConsumeQueueThoroughPeriod  time.Duration
	SyncFlushTimeout                 time.Duration
	OSPageCacheBusyTimeout           time.Duration
	FastFailIfNoBufferInStorePool    bool
	WakeCommitWhenPutMessage         bool
	CommitIntervalCommitLog          time.Duration
	CommitCommitLogLeastPages        int
	CommitCommitLogThoroughInterval  time.Duration
	WarmMapedFileEnable              bool
	FlushLeastPagesWhenWarmMapedFile int

	DeleteWhen                   string
	DeleteAtAnyHour              bool
	LogMaxBytes                  int64
	FileReservedTime             time.Duration
	DiskMaxUsedSpaceRatio        int
	DiskSpaceCleanForciblyRatio  int
	DiskSpaceWarningLevelRatio   int
	CleanFileForciblyEnable      bool
	CleanResourceInterval        time.Duration
	DeleteCommitLogFilesInterval time.Duration
	DeleteFileBatchMax           int
	ScrubBytesPerSecond          int64
	ScrubInterval                time.Duration
	StopAtLoss                   bool

	replaced chan struct{}
}

// Live returns the options in force. It is one atomic load.
func (o *Settings) Live() *Tuning { return o.current.Load() }

// Tune puts t in force.
func (o *Settings) Tune(t Tuning) {
	t.replaced = make(chan struct{})
	if old := o.current.Swap(&t); old != nil {
		close(old.replaced)
	}
}

// Outdated is closed when another snapshot is in force, so that a service need not wait out an old interval.
func (t *Tuning) Outdated() <-chan struct{} { return t.replaced }

// LightDispatch tells whether records go to light queues (Java MultiDispatchUtils.isNeedHandleMultiDispatch).
func (o *Settings) LightDispatch() bool { return o.EnableLmq && o.Live().EnableMultiDispatch }

// ToolCommand is the command line of an offline tool for this store.
func (o *Settings) ToolCommand(verb string) string {
	if o.CommitLogDir != path.Join(o.RootDir, "commitlog") {
		verb += " --commitlog " + o.CommitLogDir
	}
	return fmt.Sprintf("`skylark store %s %s`", verb, o.RootDir)
}

// QueueKind is store.CQType.
type QueueKind uint8

// The kinds of queues.
const (
	UnknownKind QueueKind = iota
	SimpleKind
	BatchKind
)

// String is Java's name.
func (k QueueKind) String() string { return [...]string{"unknown", "SimpleCQ", "BatchCQ"}[k] }

// LogDirs are the real directories of the log.
func (o *Settings) LogDirs() []string {
	if o.JoinedLogDirs != nil {
		return o.JoinedLogDirs
	}
	return []string{o.CommitLogDir}
}

// ForciblyRatio is DiskSpaceCleanForciblyRatio as a share of 1, clamped as Java clamps it.
func (t *Tuning) ForciblyRatio() float64 {
	return float64(min(max(t.DiskSpaceCleanForciblyRatio, 30), 85)) / 100
}
