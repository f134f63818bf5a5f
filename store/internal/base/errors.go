package base

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"syscall"
)

// The errors of the store. They come wrapped with the file and the offset.
var (
	ErrNotFound    = errors.New("store: not found")
	ErrCorrupt     = errors.New("store: corrupt file")
	ErrClosed      = errors.New("store: closed")
	ErrNotWritable = errors.New("store: not writable")
	// ErrQueueBlocked means that one queue takes no messages for a while, because its next offset is unknown.
	ErrQueueBlocked = errors.New("the queue is blocked")
	ErrDiskFull     = errors.New("store: disk full")
	ErrLocked       = errors.New("store: directory is used by another broker")
	ErrNotMaster    = errors.New("store: not the master")
)

// IsCorrupt tells that bytes on the disk are not what the format allows.
func IsCorrupt(err error) bool { return errors.Is(err, ErrCorrupt) }

// IsDiskFull tells whether an error is the disk's lack of room.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// ErrWouldWait says that an entry cannot be written without waiting.
var ErrWouldWait = errors.New("store: the queue has to be made ready")

// IgnoreNotExist is err unless it says that the file is missing.
func IgnoreNotExist(err error) error {
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	return err
}

// BadFileError names a file of a mapped.FileQueue that cannot be what its name says.
type BadFileError struct {
	Path      string
	SizeBytes int64
	Reason    string
}

// Error implements error.
func (e *BadFileError) Error() string {
	return fmt.Sprintf("store: %s (%d bytes): %s", e.Path, e.SizeBytes, e.Reason)
}

// Unwrap makes IsCorrupt true.
func (e *BadFileError) Unwrap() error { return ErrCorrupt }

// Refusal is the error for a store that must not be opened as it is. advice says how to go on.
type Refusal struct {
	Cause  error
	Advice string
}

func (e *Refusal) Error() string {
	return fmt.Sprintf("%v. Nothing was changed. %s", e.Cause, e.Advice)
}
func (e *Refusal) Unwrap() error { return e.Cause }

// ErrStoreChanged says that queues were deleted or the log was cut during an audit, so its findings may be wrong.
var ErrStoreChanged = errors.New("store: the store changed during the check")

// ErrNoCopy is what a RepairSource answers when all other replicas have answered, and none of their copies was accepted.
var ErrNoCopy = errors.New("store: no replica has an intact copy")

// ErrNoReplica is what a RepairSource answers when the broker neither has nor expects a replica.
var ErrNoReplica = errors.New("store: there is no replica")

// Errors of AppendLog: the log of the slave and what its master sends do not fit.
var (
	// ErrLogGap answers bytes that do not start where the log ends.
	ErrLogGap = errors.New("store: the bytes do not start at the end of the log")
	// ErrForeignLog answers bytes that are no records, or records of other offsets: another log.
	ErrForeignLog = errors.New("store: the bytes are no records of this log")
	// ErrNotSlave answers AppendLog and TruncateLog while the store takes messages itself.
	ErrNotSlave = errors.New("store: the store follows no master")
)

// IsKernelLimit tells that the process is out of descriptors or mappings. Nothing is lost, and a later try may succeed.
func IsKernelLimit(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}
