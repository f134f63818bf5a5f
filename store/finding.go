package store

import "slices"

// FindingKind says what is wrong with a part of a store.
type FindingKind string

// The kinds of findings.
const (
	// DamagedLog is bytes of the CommitLog that were durable once and are no intact record now.
	DamagedLog FindingKind = "damaged-log"
	// MissingLog is the loss of the last files of the CommitLog, or of all. A broker refuses to start on it.
	MissingLog FindingKind = "missing-log"
	// WrongLength is a CommitLog file that is too short, or too long by zeros.
	WrongLength FindingKind = "wrong-length"
	// DamagedQueue is entries of a ConsumeQueue that differ from the log or are missing.
	DamagedQueue FindingKind = "damaged-queue"
	// DamagedIndex is an IndexFile that lacks keys or has broken chains.
	DamagedIndex FindingKind = "damaged-index"
	// DamagedCheckpoint is a checkpoint file that cannot be used.
	DamagedCheckpoint FindingKind = "damaged-checkpoint"
	// TornTail is what a crash left behind the last record.
	TornTail FindingKind = "torn-tail"
	// LostMessages is a range that consumers skip: earlier damage, or a file missing in the middle of the log.
	LostMessages FindingKind = "lost"
	// NoQueue is records whose queue does not exist, usually because Java's broker deleted their topic.
	NoQueue FindingKind = "no-queue"
)

// Finding is one thing that is wrong with a store.
type Finding struct {
	Kind FindingKind `json:"kind"`
	File string      `json:"file"`
	// PhyOffset and Bytes are a range of the CommitLog. Bytes is 0 for findings elsewhere.
	PhyOffset PhyOffset `json:"phyOffset"`
	Bytes     int64     `json:"bytes"`
	// Topic, QueueID and QueueOffset name the first of Count messages. Topic is empty if they are unknown.
	Topic       string      `json:"topic,omitempty"`
	QueueID     int32       `json:"queueId"`
	QueueOffset QueueOffset `json:"queueOffset"`
	Count       int64       `json:"count"`
	Detail      string      `json:"detail"`
	// Repair says what Repair would do; it is empty if there is nothing to do.
	Repair string `json:"repair,omitempty"`
}

func (f Finding) at(p queuePlace) Finding {
	f.Topic, f.QueueID, f.QueueOffset, f.Count = p.topic, p.queueID, QueueOffset(p.offset), p.count
	return f
}

// logFinding describes a range of the log.
func logFinding(s *fileSet, kind FindingKind, r offsetRange, detail, repair string) Finding {
	return Finding{Kind: kind, File: s.path(r.from), PhyOffset: PhyOffset(r.from), Bytes: r.len(), Detail: detail,
		Repair: repair}
}

// damageFindings has one finding for each record of a damage.
func damageFindings(s *fileSet, d *logDamage) []Finding {
	detail := d.cause.Error()
	if d.unreadable {
		detail = "the disk cannot read it"
	}
	if d.searched {
		detail += "; no queue entry shows where it ends, so the next record was searched for"
	}
	findings := make([]Finding, len(d.records))
	for i, l := range d.records {
		repair := "copy the bytes to " + recoveryDirName + "/ and mark the message as lost; later offsets stay"
		if l.blank {
			repair = "write the end mark of the file anew; no message is lost"
		}
		findings[i] = logFinding(s, DamagedLog, l.offsetRange, detail, repair).at(l.place)
	}
	return findings
}

// Report is what Verify found in a store.
type Report struct {
	// CleanStop tells that the last broker flushed everything. Otherwise the newest queue and index entries are not
	// checked, because the next start writes them again.
	CleanStop    bool      `json:"cleanStop"`
	MinPhyOffset PhyOffset `json:"minPhyOffset"`
	MaxPhyOffset PhyOffset `json:"maxPhyOffset"`
	Records      int64     `json:"records"`
	Queues       int       `json:"queues"`
	Findings     []Finding `json:"findings"`
}

// NeedsRepair tells whether Repair would change anything.
func (r *Report) NeedsRepair() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Repair != "" })
}
