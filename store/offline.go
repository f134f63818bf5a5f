package store

import (
	"cmp"
	"errors"

	"skylark/codec"
	"skylark/store/internal/archive"
	"skylark/store/internal/recovery"
)

// Offline works on the files of a store that no broker uses, Java's included.
type Offline struct {
	// Options are those of the store's broker, or what DetectOptions makes of its files.
	Options Options
	// Progress, unless nil, is told often how many bytes of the log a stage has done.
	Progress func(stage string, done, total int64)
	// Others, if not nil, stands for other files in the directory. Verify and Repair call it while the store is locked.
	Others interface {
		Check() []Finding
		Repair() error
	}
}

// ErrNotConfirmed is the answer of Repair when its plan was declined.
var ErrNotConfirmed = errors.New("store: the plan was not confirmed, nothing was changed")

// Verify checks every record, queue entry, index entry and compacted segment. It writes nothing.
func (t *Offline) Verify() (*Report, error) {
	s, err := t.lock(t.Options)
	if err != nil {
		return nil, err
	}
	_, report, err := t.inspect(s)
	return report, errors.Join(err, s.release())
}

// Dump calls visit with the records from an offset on, until it returns false; lost tells a tombstone. It returns the
// damage that it has passed. It writes nothing and takes no lock.
func (t *Offline) Dump(from PhyOffset, visit func(rec *codec.Record, lost bool) bool) (damage []Finding, err error) {
	o := t.Options
	o.offline = true
	o.EnsureDefaults()
	return recovery.DumpLog(o.settings(), from, t.Progress, visit)
}

func (t *Offline) lock(o Options) (*MessageStore, error) {
	o.offline, o.ScrubBytesPerSecond = true, 0
	return lockStore(o)
}

// DetectOptions returns o with the file sizes and the kinds of queues that the store in o.RootDir has. The shape of the
// index cannot be read from its files, so MessageIndexEnable is switched off if they do not fit o.
func DetectOptions(o Options) (Options, error) {
	o.EnsureDefaults()
	found, err := recovery.DetectLayout(o.settings())
	sizes := found.Sizes
	o.MappedFileSizeCommitLog = cmp.Or(sizes.Log, o.MappedFileSizeCommitLog)
	o.MappedFileSizeConsumeQueue = cmp.Or(sizes.Queue, o.MappedFileSizeConsumeQueue)
	o.MappedFileSizeBatchConsumeQueue = cmp.Or(sizes.BatchQueue, o.MappedFileSizeBatchConsumeQueue)
	o.MappedFileSizeConsumeQueueExt = cmp.Or(sizes.Ext, o.MappedFileSizeConsumeQueueExt)
	o.EnableConsumeQueueExt = o.EnableConsumeQueueExt || found.Units
	o.EnableLmq, o.EnableMultiDispatch = o.EnableLmq || found.LightQueues, o.EnableMultiDispatch || found.LightQueues
	o.KeyValueQueues = found.KeyValueQueues
	o.MessageIndexEnable = o.MessageIndexEnable && found.IndexFits
	return o, err
}

func (t *Offline) inspect(s *MessageStore) (*recovery.Inspection, *Report, error) {
	in, report, err := recovery.InspectAll(s.o, s.backend, t.Progress)
	if err != nil {
		return nil, nil, err
	}
	segments, err := archive.Audit(s.o)
	for _, d := range segments {
		cause := "a checksum fails"
		if d.Unreadable {
			cause = "the disk cannot read part of it"
		}
		report.Findings = append(report.Findings, Finding{Kind: DamagedSegment, File: d.File, Topic: d.Place.Topic,
			QueueID: d.Place.QueueID, QueueOffset: QueueOffset(d.Place.Offset), Count: d.Place.Count,
			Detail: cause + ", so some of these messages may be lost", Repair: "keep its intact records"})
	}
	if err == nil && t.Others != nil {
		report.Findings = append(report.Findings, t.Others.Check()...)
	}
	return in, report, err
}
