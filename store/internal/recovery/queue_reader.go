package recovery

import (
	"cmp"
	"slices"
	"sort"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// queueWindowBytes is the most that is buffered of one queue; of those beyond the first wideWindows, narrowWindowBytes.
	queueWindowBytes, wideWindows, narrowWindowBytes = 16 << 10, 1024, 1 << 10
	// maxZeroEntries in a row are taken for the end of a queue, fewer for damage.
	maxZeroEntries = 1024
)

// queueReader reads the entries of one queue, trusting none of them.
type queueReader struct {
	base.QueueKey
	batch      bool
	unit       int64
	first, end int64 // the indexes that may be stored
	stream     queue.Stream
	entries    mapped.Window
	units      mapped.Window
	audit      queueAudit
}

// entry is the i-th entry, zeros if there is none. That of a plain queue gets i as its base and 1 as its count.
func (q *queueReader) entry(i int64) queue.Entry {
	if i < q.first || i >= q.end {
		return queue.Entry{}
	}
	b := q.entries.Bytes(i*q.unit, q.unit, q.end*q.unit)
	if q.batch {
		return queue.DecodeEntry(b)
	}
	return queue.Entry{Ref: queue.DecodeRef(b), Base: i, Count: 1}
}

// unitTagsCode is the tags code in the unit of ConsumeQueueExt at an address; false if there is no such unit.
func (q *queueReader) unitTagsCode(address int64) (int64, bool) {
	at := queue.ExtOffset(address)
	size := int64(queue.UnitSize(q.units.Bytes(at, queue.UnitHeaderBytes, queue.MaxExtOffset)))
	u, ok := queue.DecodeUnit(q.units.Bytes(at, size, queue.MaxExtOffset))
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
	source  queue.Reader
	err     error
	byTopic map[string]map[int32]*queueReader
	opened  int // readers in byTopic
	listed  []base.QueueKey
}

func (r *queueReaders) forget() { r.byTopic, r.opened = nil, 0 }

func (r *queueReaders) get(topic []byte, queueID int32) *queueReader {
	if q := r.byTopic[string(topic)][queueID]; q != nil {
		return q
	}
	q := r.open(base.QueueKey{Topic: string(topic), QueueID: queueID})
	if r.opened >= wideWindows {
		q.entries.MaxBytes = narrowWindowBytes
	}
	if r.byTopic == nil {
		r.byTopic = make(map[string]map[int32]*queueReader)
	}
	if r.byTopic[q.Topic] == nil {
		r.byTopic[q.Topic] = make(map[int32]*queueReader)
	}
	r.byTopic[q.Topic][queueID] = q
	r.opened++
	return q
}

func (r *queueReaders) open(k base.QueueKey) *queueReader {
	q := &queueReader{QueueKey: k, unit: queue.RefBytes, stream: queue.Stream{QueueKey: k}}
	if !base.IsTopicDirName(k.Topic) {
		return q
	}
	for _, part := range entryParts {
		extent, err := r.source.Extent(queue.Stream{QueueKey: k, Part: part})
		if r.err = cmp.Or(r.err, err); extent.To > 0 {
			q.stream.Part, q.batch, q.unit = part, part == queue.BatchEntries, part.ItemBytes()
			q.first, q.end = extent.From/q.unit, extent.To/q.unit
			break
		}
	}
	q.entries, q.units = r.window(q.stream), r.window(queue.Stream{QueueKey: k, Part: queue.Units})
	return q
}

var entryParts = []queue.Part{queue.Entries, queue.BatchEntries}

func (r *queueReaders) window(s queue.Stream) mapped.Window {
	return mapped.Window{MaxBytes: queueWindowBytes, Read: func(b []byte, offset int64) error {
		r.err = cmp.Or(r.err, r.source.ReadAt(s, b, offset))
		return nil
	}}
}

// list returns the queues that are stored.
func (r *queueReaders) list() []base.QueueKey {
	if r.listed == nil {
		for _, part := range entryParts {
			keys, err := r.source.List(part)
			r.listed, r.err = append(r.listed, keys...), cmp.Or(r.err, err)
		}
	}
	return r.listed
}

// all yields a reader of each, and keeps none.
func (r *queueReaders) all(yield func(*queueReader) bool) {
	for _, k := range r.list() {
		if r.err != nil || !yield(r.open(k)) {
			return
		}
	}
}

// claims returns what the queues that ask picks say stands in a range of the log, in its order, as far as keep wants it.
// Light queues are left out: they only repeat the entries of others.
func (r *queueReaders) claims(in base.Range, ask func(base.QueueKey) bool, keep func(phyOffset int64) bool,
) (claims []record.Lost) {
	for _, k := range r.list() {
		if r.err != nil || codec.IsLMQ(k.Topic) || !ask(k) {
			continue
		}
		q := r.open(k)
		var last queue.Ref // the entries of a filler are all the same
		q.each(in, func(_ int64, e queue.Entry) {
			if e.Ref != last && e.Size >= record.MinBytes && keep(e.PhyOffset) {
				last = e.Ref
				claims = append(claims, record.Lost{Range: base.Range{From: e.PhyOffset, To: e.End()},
					Place: record.Place{QueueKey: q.QueueKey, Offset: e.Base, Count: int64(e.Count)}})
			}
		})
	}
	slices.SortStableFunc(claims, func(a, b record.Lost) int { return cmp.Compare(a.From, b.From) })
	return claims
}
