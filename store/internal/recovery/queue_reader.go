package recovery

import (
	"cmp"
	"path"
	"slices"
	"sort"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/record"
)

const (
	// queueWindowBytes is the most that is buffered of one queue.
	queueWindowBytes = 16 << 10
	// maxZeroEntries in a row are taken for the end of a queue, fewer for damage.
	maxZeroEntries = 1024
)

// queueReader reads the entries of one queue from its files, trusting none of them.
type queueReader struct {
	base.QueueKey
	batch      bool
	unit       int64
	first, end int64 // the indexes for which there are files
	files, ext mapped.FileSet
	entries    mapped.Window
	units      mapped.Window
	audit      queueAudit
}

// entry is the i-th entry, zeros if there is none. That of a plain queue gets i as its base and 1 as its count.
func (q *queueReader) entry(i int64) queue.Entry {
	if i < q.first || i >= q.end {
		return queue.Entry{}
	}
	b := q.entries.Bytes(i*q.unit, q.unit, q.files.FileEnd(i*q.unit))
	if q.batch {
		return queue.DecodeEntry(b)
	}
	return queue.Entry{Ref: queue.DecodeRef(b), Base: i, Count: 1}
}

// unitTagsCode is the tags code in the unit of ConsumeQueueExt at an address; false if there is no such unit.
func (q *queueReader) unitTagsCode(address int64) (int64, bool) {
	at := queuefile.ExtOffset(address)
	limit := q.ext.FileEnd(at)
	if at > queuefile.MaxExtOffset || limit < at+queuefile.ExtHeaderBytes {
		return 0, false
	}
	size := int64(queuefile.ExtUnitSize(q.units.Bytes(at, queuefile.ExtHeaderBytes, limit)))
	u, ok := queuefile.DecodeExtUnit(q.units.Bytes(at, min(size, limit-at), limit))
	return u.TagsCode, ok
}

// seek returns an index at or before the first entry that points to phyOffset or behind it. One damaged entry cannot
// lead it too far, because two neighbours must agree.
func (q *queueReader) seek(phyOffset int64) int64 {
	before := func(i int64) bool {
		e := q.entry(i)
		return i < q.first || e.Size > 0 && e.PhyOffset < phyOffset
	}
	n := sort.Search(int(q.end-q.first), func(n int) bool { return !before(q.first+int64(n)-1) || !before(q.first+int64(n)) })
	return q.first + int64(n)
}

// each calls f for the entries that point into a range of the log.
func (q *queueReader) each(in base.Range, f func(i int64, e queue.Entry)) {
	for i, zeros, beyond := q.seek(in.From), 0, 0; i < q.end && zeros < maxZeroEntries && beyond < 2; i++ {
		switch e := q.entry(i); {
		case e.Size <= 0:
			zeros++
		case e.PhyOffset >= in.To:
			beyond++
		default:
			zeros, beyond = 0, 0
			if e.PhyOffset >= in.From && !e.IsBlank() {
				f(i, e)
			}
		}
	}
}

// queueReaders are the readers of all queues of a store, made on demand. They hold no descriptors. The caller looks at
// err before it acts on what was read.
type queueReaders struct {
	o       *base.Settings
	err     error
	byTopic map[string]map[int32]*queueReader
	listed  []*queueReader
}

func (r *queueReaders) get(topic []byte, queueID int32) *queueReader {
	if q := r.byTopic[string(topic)][queueID]; q != nil {
		return q
	}
	q := r.open(base.QueueKey{Topic: string(topic), QueueID: queueID})
	if r.byTopic == nil {
		r.byTopic = make(map[string]map[int32]*queueReader)
	}
	if r.byTopic[q.Topic] == nil {
		r.byTopic[q.Topic] = make(map[int32]*queueReader)
	}
	r.byTopic[q.Topic][queueID] = q
	return q
}

func (r *queueReaders) open(k base.QueueKey) *queueReader {
	o := r.o
	q := &queueReader{QueueKey: k, unit: queue.RefBytes,
		files: mapped.FileSet{FS: o.FS, Dir: k.Dir(queuefile.Dir(o, base.SimpleKind)), FileSize: o.MappedFileSizeConsumeQueue},
		ext: mapped.FileSet{FS: o.FS, Dir: k.Dir(path.Join(o.RootDir, queuefile.ExtDirName)),
			FileSize: o.MappedFileSizeConsumeQueueExt}}
	q.entries, q.units = r.window(&q.files), r.window(&q.ext)
	if !base.IsTopicDirName(k.Topic) {
		return q
	}
	found, err := mapped.ListOffsetFiles(o.FS, q.files.Dir)
	if dir := k.Dir(queuefile.Dir(o, base.BatchKind)); err == nil && len(found) == 0 {
		if found, err = mapped.ListOffsetFiles(o.FS, dir); len(found) > 0 {
			q.batch, q.unit = true, queue.EntryBytes
			q.files.Dir, q.files.FileSize = dir, o.MappedFileSizeBatchConsumeQueue
		}
	}
	if r.err = cmp.Or(r.err, err); len(found) > 0 {
		q.first, q.end = found[0].From/q.unit, q.files.FileEnd(found[len(found)-1].From)/q.unit
	}
	return q
}

// window reads files of which a missing one is all zeros.
func (r *queueReaders) window(files *mapped.FileSet) mapped.Window {
	return mapped.Window{MaxBytes: queueWindowBytes, Read: func(b []byte, offset int64) error {
		defer files.Close()
		if err := files.Read(b, offset); err != nil {
			clear(b)
			r.err = cmp.Or(r.err, base.IgnoreNotExist(err))
		}
		return nil
	}}
}

// all are the queues that have a directory.
func (r *queueReaders) all() []*queueReader {
	if r.listed != nil {
		return r.listed
	}
	for _, kind := range []base.QueueKind{base.SimpleKind, base.BatchKind} {
		keys, err := queuefile.ListQueues(r.o.FS, queuefile.Dir(r.o, kind))
		r.err = cmp.Or(r.err, err)
		for _, k := range keys {
			r.listed = append(r.listed, r.get([]byte(k.Topic), k.QueueID))
		}
	}
	return r.listed
}

// claims returns what the queues say stands in a range of the log, in its order, as far as keep wants it. Light queues
// are left out: they only repeat the entries of others.
func (r *queueReaders) claims(in base.Range, keep func(phyOffset int64) bool) (claims []record.Lost) {
	for _, q := range r.all() {
		if codec.IsLMQ(q.Topic) {
			continue
		}
		q.each(in, func(_ int64, e queue.Entry) {
			if e.Size >= record.MinBytes && keep(e.PhyOffset) {
				claims = append(claims, record.Lost{Range: base.Range{From: e.PhyOffset, To: e.End()},
					Place: record.Place{QueueKey: q.QueueKey, Offset: e.Base, Count: int64(e.Count)}})
			}
		})
	}
	slices.SortStableFunc(claims, func(a, b record.Lost) int { return cmp.Compare(a.From, b.From) })
	return claims
}
