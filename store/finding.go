package store

import "skylark/store/internal/recovery"

type (
	// Report is what Offline.Verify found in a store: its extent, and its Findings.
	Report = recovery.Report
	// Finding is one thing that is wrong with a store: its kind, file, messages, cause and remedy.
	Finding = recovery.Finding
	// FindingKind says what is wrong.
	FindingKind = recovery.FindingKind
)

// The kinds of findings.
const (
	// DamagedLog is bytes of the CommitLog that were durable once and are no intact record now.
	DamagedLog = recovery.DamagedLog
	// MissingLog is the loss of the last files of the CommitLog, or of all. A broker refuses to start on it.
	MissingLog = recovery.MissingLog
	// WrongLength is a CommitLog file that is too short, or too long by zeros.
	WrongLength = recovery.WrongLength
	// DamagedQueue is entries of a ConsumeQueue that differ from the log or are missing.
	DamagedQueue = recovery.DamagedQueue
	// DamagedIndex is an IndexFile that lacks keys or has broken chains.
	DamagedIndex = recovery.DamagedIndex
	// DamagedCheckpoint is a checkpoint file that cannot be used.
	DamagedCheckpoint = recovery.DamagedCheckpoint
	// TornTail is what a crash left behind the last record.
	TornTail = recovery.TornTail
	// LostMessages is a range that consumers skip: earlier damage, or a file missing in the middle of the log.
	LostMessages = recovery.LostMessages
	// NoQueue is records whose queue does not exist, usually because Java's broker deleted their topic.
	NoQueue = recovery.NoQueue
	// DamagedSegment is a file of a compacted topic that fails a checksum.
	DamagedSegment FindingKind = "damaged-segment"
)
