package store

import "skylark/store/internal/base"

// The errors of the store. They come wrapped with the file and the offset.
var (
	ErrNotFound    = base.ErrNotFound
	ErrCorrupt     = base.ErrCorrupt
	ErrClosed      = base.ErrClosed
	ErrNotWritable = base.ErrNotWritable
	ErrDiskFull    = base.ErrDiskFull
	ErrLocked      = base.ErrLocked

	// ErrQueueBlocked means that one queue takes no messages for a while, because its next offset is unknown.
	ErrQueueBlocked = base.ErrQueueBlocked
	// ErrNotMaster comes with ErrNotWritable while the broker is a slave, or hands the master's role over.
	ErrNotMaster = base.ErrNotMaster
	// ErrLogGap answers AppendLog for bytes that do not start where the log ends.
	ErrLogGap = base.ErrLogGap
	// ErrForeignLog answers AppendLog for bytes that are no records, or records of other offsets: another log.
	ErrForeignLog = base.ErrForeignLog
	// ErrNotSlave answers AppendLog and TruncateLog while the store takes messages itself.
	ErrNotSlave = base.ErrNotSlave
	// ErrNoCopy is what a RepairSource answers when all other replicas have answered, and none of their copies was accepted.
	ErrNoCopy = base.ErrNoCopy
	// ErrNoReplica is what a RepairSource answers when the broker neither has nor expects a replica.
	ErrNoReplica = base.ErrNoReplica
)

// IsCorrupt tells that bytes on the disk are not what the format allows.
func IsCorrupt(err error) bool { return base.IsCorrupt(err) }
