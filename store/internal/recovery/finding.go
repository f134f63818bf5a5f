package recovery

import (
	"slices"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

// FindingKind says what is wrong with a part of a store.
type FindingKind string

// The kinds of findings, which package store documents.
const (
	DamagedLog        FindingKind = "damaged-log"
	MissingLog        FindingKind = "missing-log"
	WrongLength       FindingKind = "wrong-length"
	DamagedQueue      FindingKind = "damaged-queue"
	DamagedIndex      FindingKind = "damaged-index"
	DamagedCheckpoint FindingKind = "damaged-checkpoint"
	TornTail          FindingKind = "torn-tail"
	LostMessages      FindingKind = "lost"
	NoQueue           FindingKind = "no-queue"
)

// Finding is one thing that is wrong with a store.
type Finding struct {
	Kind FindingKind `json:"kind"`
	File string      `json:"file"`
	// PhyOffset and Bytes are a range of the CommitLog. Bytes is 0 for findings elsewhere.
	PhyOffset codec.PhyOffset `json:"phyOffset"`
	Bytes     int64           `json:"bytes"`
	// Topic, QueueID and QueueOffset name the first of Count messages. Topic is empty if they are unknown.
	Topic       string            `json:"topic,omitempty"`
	QueueID     int32             `json:"queueId"`
	QueueOffset codec.QueueOffset `json:"queueOffset"`
	Count       int64             `json:"count"`
	Detail      string            `json:"detail"`
	// Repair says what Repair would do; it is empty if there is nothing to do.
	Repair string `json:"repair,omitempty"`
	// Advice says what the operator has to do about damage that Repair leaves.
	Advice string `json:"advice,omitempty"`
}

func (f Finding) at(p record.Place) Finding {
	f.Topic, f.QueueID, f.QueueOffset, f.Count = p.Topic, p.QueueID, codec.QueueOffset(p.Offset), p.Count
	return f
}

// logFinding describes a range of the log.
func logFinding(s *mapped.FileSet, kind FindingKind, r base.Range, detail, repair string) Finding {
	return Finding{Kind: kind, File: s.Path(r.From), PhyOffset: codec.PhyOffset(r.From), Bytes: r.Len(), Detail: detail,
		Repair: repair}
}

// damageFindings has one finding for each record of a damage.
func damageFindings(s *mapped.FileSet, d *logDamage) []Finding {
	detail := d.cause.Error()
	if d.unreadable {
		detail = commitlog.ErrUnreadable.Error()
	}
	if d.searched {
		detail += "; no queue entry shows where it ends, so the next record was searched for"
	}
	findings := make([]Finding, len(d.records))
	for i, l := range d.records {
		repair := "copy the bytes to " + DirName + "/ and mark the message as lost; later offsets stay"
		if l.Blank {
			repair = "write the end mark of the file anew; no message is lost"
		} else if d.flags != nil {
			repair = "correct the flags; no message is lost"
		}
		findings[i] = logFinding(s, DamagedLog, l.Range, detail, repair).at(l.Place)
	}
	return findings
}

// Report is what Verify found in a store.
type Report struct {
	// CleanStop tells that the last broker flushed everything. Otherwise the newest queue and index entries are not
	// checked, because the next start writes them again.
	CleanStop    bool            `json:"cleanStop"`
	MinPhyOffset codec.PhyOffset `json:"minPhyOffset"`
	MaxPhyOffset codec.PhyOffset `json:"maxPhyOffset"`
	Records      int64           `json:"records"`
	Queues       int             `json:"queues"`
	Findings     []Finding       `json:"findings"`
}

// NeedsRepair tells whether Repair would change anything.
func (r *Report) NeedsRepair() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Repair != "" })
}
