package store

import (
	"cmp"
	"errors"
	"fmt"
	iofs "io/fs"
	"path"
	"slices"
	"sort"
	"strconv"
	"syscall"

	"skylark/codec"
	"skylark/internal/vfs"
)

const (
	// queueWindowBytes is the most that is buffered of one queue.
	queueWindowBytes = 16 << 10
	// maxZeroEntries in a row are taken for the end of a queue, fewer for damage.
	maxZeroEntries = 1024
)

// listQueueIDs returns the queues in the directory of a topic. What is no such directory has none.
func listQueueIDs(fs vfs.FS, dir string) ([]int32, error) {
	names, err := fs.List(dir)
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, iofs.ErrPermission) && path.Base(dir) == "lost+found" {
		return nil, nil
	}
	if ignoreNotExist(err) != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	var ids []int32
	for _, name := range names {
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil || strconv.Itoa(int(id)) != name {
			continue
		}
		info, err := fs.Stat(path.Join(dir, name))
		if ignoreNotExist(err) != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
		if err == nil && info.IsDir() {
			ids = append(ids, int32(id))
		}
	}
	return ids, nil
}

// listQueues returns the queues below a directory of topics.
func listQueues(fs vfs.FS, dir string) ([]queueKey, error) {
	topics, err := fs.List(dir)
	if ignoreNotExist(err) != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	var keys []queueKey
	for _, topic := range topics {
		ids, err := listQueueIDs(fs, path.Join(dir, topic))
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			keys = append(keys, queueKey{topic, id})
		}
	}
	return keys, nil
}

// dir is the directory of the queue below a directory of topics.
func (k queueKey) dir(root string) string {
	return path.Join(root, k.topic, strconv.Itoa(int(k.queueID)))
}

// queueReader reads the entries of one queue from its files, trusting none of them.
type queueReader struct {
	queueKey
	batch      bool
	unit       int64
	first, end int64 // the indexes for which there are files
	files, ext fileSet
	entries    window
	units      window
	audit      queueAudit
}

// entry is the i-th entry, zeros if there is none. That of a plain queue gets i as its base and 1 as its count.
func (q *queueReader) entry(i int64) batchEntry {
	if i < q.first || i >= q.end {
		return batchEntry{}
	}
	b := q.entries.bytes(i*q.unit, q.unit, q.files.fileEnd(i*q.unit))
	if q.batch {
		return decodeBatchEntry(b)
	}
	return batchEntry{cqEntry: decodeCQEntry(b), base: i, count: 1}
}

// unitTagsCode is the tags code in the unit of ConsumeQueueExt at an address; false if there is no such unit.
func (q *queueReader) unitTagsCode(address int64) (int64, bool) {
	at := extOffset(address)
	limit := q.ext.fileEnd(at)
	if at > maxExtOffset || limit < at+ExtHeaderBytes {
		return 0, false
	}
	size := int64(extUnitSize(q.units.bytes(at, ExtHeaderBytes, limit)))
	u, ok := decodeExtUnit(q.units.bytes(at, min(size, limit-at), limit))
	return u.tagsCode, ok
}

// seek returns an index at or before the first entry that points to phyOffset or behind it. One damaged entry cannot
// lead it too far, because two neighbours must agree.
func (q *queueReader) seek(phyOffset int64) int64 {
	before := func(i int64) bool {
		e := q.entry(i)
		return i < q.first || e.size > 0 && e.phyOffset < phyOffset
	}
	n := sort.Search(int(q.end-q.first), func(n int) bool { return !before(q.first+int64(n)-1) || !before(q.first+int64(n)) })
	return q.first + int64(n)
}

// each calls f for the entries that point into a range of the log.
func (q *queueReader) each(in offsetRange, f func(i int64, e batchEntry)) {
	for i, zeros, beyond := q.seek(in.from), 0, 0; i < q.end && zeros < maxZeroEntries && beyond < 2; i++ {
		switch e := q.entry(i); {
		case e.size <= 0:
			zeros++
		case e.phyOffset >= in.to:
			beyond++
		default:
			zeros, beyond = 0, 0
			if e.phyOffset >= in.from && !e.isBlank() {
				f(i, e)
			}
		}
	}
}

// queueReaders are the readers of all queues of a store, made on demand. They hold no descriptors. The caller looks at
// err before it acts on what was read.
type queueReaders struct {
	o       *settings
	err     error
	byTopic map[string]map[int32]*queueReader
	listed  []*queueReader
}

func (r *queueReaders) get(topic []byte, queueID int32) *queueReader {
	if q := r.byTopic[string(topic)][queueID]; q != nil {
		return q
	}
	q := r.open(queueKey{string(topic), queueID})
	if r.byTopic == nil {
		r.byTopic = make(map[string]map[int32]*queueReader)
	}
	if r.byTopic[q.topic] == nil {
		r.byTopic[q.topic] = make(map[int32]*queueReader)
	}
	r.byTopic[q.topic][queueID] = q
	return q
}

func (r *queueReaders) open(k queueKey) *queueReader {
	o := r.o
	q := &queueReader{queueKey: k, unit: cqEntryBytes,
		files: fileSet{fs: o.FS, dir: k.dir(queuesDir(o, simpleKind)), fileSize: o.MappedFileSizeConsumeQueue},
		ext:   fileSet{fs: o.FS, dir: k.dir(path.Join(o.RootDir, extDirName)), fileSize: o.MappedFileSizeConsumeQueueExt}}
	q.entries, q.units = r.window(&q.files), r.window(&q.ext)
	if !isTopicDirName(k.topic) {
		return q
	}
	found, err := listOffsetFiles(o.FS, q.files.dir)
	if dir := k.dir(queuesDir(o, batchKind)); err == nil && len(found) == 0 {
		if found, err = listOffsetFiles(o.FS, dir); len(found) > 0 {
			q.batch, q.unit = true, batchEntryBytes
			q.files.dir, q.files.fileSize = dir, o.MappedFileSizeBatchConsumeQueue
		}
	}
	if r.err = cmp.Or(r.err, err); len(found) > 0 {
		q.first, q.end = found[0].from/q.unit, q.files.fileEnd(found[len(found)-1].from)/q.unit
	}
	return q
}

// window reads files of which a missing one is all zeros.
func (r *queueReaders) window(files *fileSet) window {
	return window{maxBytes: queueWindowBytes, read: func(b []byte, offset int64) error {
		defer files.close()
		if err := files.read(b, offset); err != nil {
			clear(b)
			r.err = cmp.Or(r.err, ignoreNotExist(err))
		}
		return nil
	}}
}

// all are the queues that have a directory.
func (r *queueReaders) all() []*queueReader {
	if r.listed != nil {
		return r.listed
	}
	for _, kind := range []queueKind{simpleKind, batchKind} {
		keys, err := listQueues(r.o.FS, queuesDir(r.o, kind))
		r.err = cmp.Or(r.err, err)
		for _, k := range keys {
			r.listed = append(r.listed, r.get([]byte(k.topic), k.queueID))
		}
	}
	return r.listed
}

// claims returns what the queues say stands in a range of the log, in its order, as far as keep wants it. Light queues
// are left out: they only repeat the entries of others.
func (r *queueReaders) claims(in offsetRange, keep func(phyOffset int64) bool) (claims []lostRecord) {
	for _, q := range r.all() {
		if codec.IsLMQ(q.topic) {
			continue
		}
		q.each(in, func(_ int64, e batchEntry) {
			if e.size >= minStoredBytes && keep(e.phyOffset) {
				claims = append(claims, lostRecord{offsetRange: offsetRange{e.phyOffset, e.end()},
					place: queuePlace{q.queueKey, e.base, int64(e.count)}})
			}
		})
	}
	slices.SortStableFunc(claims, func(a, b lostRecord) int { return cmp.Compare(a.from, b.from) })
	return claims
}
