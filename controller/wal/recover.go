package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skylark/internal/vfs"
)

// ownName matches the segments and snapshots. Files with other names are left alone.
var ownName = regexp.MustCompile(`^[0-9a-f]{16}(\.wal|-[0-9a-f]{8,16}\.snap)$`)

// inspection is the result of reading a directory, which changes nothing.
type inspection struct {
	rec    Recovered
	synced uint64 // the last batch that is known to have been durable
	damage error  // the first loss that nothing later makes up for

	leftovers    []string // temporary files, and a last segment without a batch
	badSnapshots []string
	unconfirmed  []byte // whole batches behind synced, in the last segment
	torn         []byte // what follows the last whole batch
}

func (in *inspection) damaged(format string, args ...any) {
	if in.damage == nil {
		in.damage = fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
	}
}

func (w *WAL) recover() (*Recovered, error) {
	in, err := w.inspect()
	if err != nil {
		return nil, err
	}
	if in.damage != nil {
		return nil, in.damage
	}
	if err := w.settle(&in.rec); err != nil {
		return nil, err
	}
	if w.o.Accept != nil {
		if err := w.o.Accept(&in.rec); err != nil {
			return nil, err
		}
	}
	if err := w.repair(in); err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	return &in.rec, nil
}

// Salvage locks a directory and returns whatever is readable in it; the entries may have gaps. It changes nothing. The
// caller closes the lock.
func Salvage(o Options) (rec *Recovered, lock io.Closer, err error) {
	w, err := lockDir(o)
	if err != nil {
		return nil, nil, err
	}
	in, err := w.inspect()
	if err != nil {
		return nil, nil, errors.Join(err, w.Close())
	}
	if in.damage != nil {
		w.o.Log.Error("part of the controller's log is lost", "error", in.damage)
	}
	return &in.rec, w, nil
}

func (w *WAL) inspect() (*inspection, error) {
	names, err := w.o.FS.List(w.o.Dir)
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	in := new(inspection)
	if in.synced, err = w.readSynced(); err != nil {
		return nil, err
	}
	var segments []string
	for _, name := range names { // sorted
		stem, temporary := strings.CutSuffix(name, vfs.TempSuffix)
		switch index, isSnapshot := snapIndex(name); {
		case !ownName.MatchString(stem):
		case temporary:
			in.leftovers = append(in.leftovers, name)
		case isSnapshot:
			w.snapshots = append(w.snapshots, snapFile{name, index})
		default:
			segments = append(segments, name)
		}
	}
	w.loadSnapshot(in)
	for i, name := range segments {
		if i == 0 {
			w.sequence, _ = strconv.ParseUint(name[:16], 16, 64) // checked by ownName
		}
		if err := w.readSegment(in, name, i == len(segments)-1); err != nil {
			return nil, err
		}
	}
	if len(segments) == 0 && in.synced > 0 {
		in.damaged("%s: all segments are missing", w.o.Dir)
	}
	return in, nil
}

// loadSnapshot takes the newest readable snapshot. Whether the log goes on behind an older one is seen later.
func (w *WAL) loadSnapshot(in *inspection) {
	for i, f := range slices.Backward(w.snapshots) {
		snap, err := w.readSnapshot(f.name)
		if err == nil {
			in.rec.Snapshot, in.rec.Found, w.snapshots = snap, true, w.snapshots[:i+1]
			return
		}
		file := path.Join(w.o.Dir, f.name)
		w.o.Log.Error("snapshot cannot be read, the one before is looked at", "file", file, "error", err)
		in.badSnapshots = append(in.badSnapshots, f.name)
		if i == 0 {
			in.damaged("%s: %v, and there is no other snapshot", file, err)
		}
	}
}

// readSegment replays one file, and goes on behind damage.
func (w *WAL) readSegment(in *inspection, name string, last bool) error {
	file := path.Join(w.o.Dir, name)
	data, err := vfs.ReadFile(w.o.FS, file)
	if err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	seg := segment{name: name, lastBefore: in.rec.Snapshot.Metadata.Index}
	end, confirmed := 0, 0
	for at := findBatch(data, 0, w.sequence); at >= 0; at = findBatch(data, end, w.sequence) {
		sequence, records, size, _ := parseBatch(data[at:])
		if sequence != w.sequence {
			in.damaged("%s at %d, and there is more behind it", file, end)
		}
		c, err := parseRecords(records)
		if err == nil {
			err = in.rec.add(&c)
		}
		if err != nil {
			in.damaged("%s at %d: %v", file, at, err)
		} else if in.damage != nil && c.supersedes(in.rec.Snapshot.Metadata.Index) {
			w.o.Log.Error("the controller's log is damaged in a part that its snapshot replaces", "error", in.damage)
			in.damage = nil
		}
		if at == 0 {
			seg.lastBefore = c.lastBefore
		}
		w.sequence, end = sequence+1, at+size
		if sequence <= in.synced {
			confirmed = end
		}
	}
	switch {
	case !last && (end < len(data) || end == 0):
		in.damaged("%s at %d, and there is more behind it", file, end)
	case last && w.sequence <= in.synced:
		in.damaged("%s at %d: the batches %d to %d were durable and cannot be read", file, end, w.sequence, in.synced)
	case last:
		in.torn, in.rec.TornBytes = data[end:], int64(len(data)-end)
	}
	if last && end == 0 { // power went when it was made
		in.leftovers = append(in.leftovers, name)
		return nil
	}
	w.segments, w.size = append(w.segments, seg), int64(end)
	in.unconfirmed, in.rec.Found = data[confirmed:end], true
	return nil
}

// findBatch returns the offset of the first whole batch in data[from:] that is not older than sequence, or -1.
func findBatch(data []byte, from int, sequence uint64) int {
	magic := binary.BigEndian.AppendUint32(nil, batchMagic)
	for {
		i := bytes.Index(data[from:], magic)
		if i < 0 {
			return -1
		}
		if n, _, _, ok := parseBatch(data[from+i:]); ok && n >= sequence {
			return from + i
		}
		from += i + 1
	}
}

// supersedes reports whether the batch and a snapshot up to index replace all earlier votes and entries.
func (c *contents) supersedes(index uint64) bool {
	return index > 0 && !raft.IsEmptyHardState(c.hardState) && (c.reset || len(c.entries) > 0 && c.entries[0].Index <= index+1)
}

// add takes over one batch.
func (rec *Recovered) add(c *contents) error {
	if c.identity != nil {
		rec.Identity = *c.identity
	}
	if !raft.IsEmptyHardState(c.hardState) {
		rec.HardState = c.hardState
	}
	if c.reset {
		if c.resetAt > rec.Snapshot.Metadata.Index {
			return fmt.Errorf("the log goes on behind a snapshot up to %d, the newest readable one ends at %d",
				c.resetAt, rec.Snapshot.Metadata.Index)
		}
		rec.Entries = nil
	}
	for i := range c.entries {
		rec.put(c.entries[i])
	}
	return nil
}

// put adds an entry; what stood at its index and behind is void. Entries that the snapshot holds are passed over.
func (rec *Recovered) put(e raftpb.Entry) {
	for n := len(rec.Entries); n > 0 && rec.Entries[n-1].Index >= e.Index; n-- {
		rec.Entries = rec.Entries[:n-1]
	}
	if e.Index > rec.Snapshot.Metadata.Index {
		rec.Entries = append(rec.Entries, e)
	}
}

// settle checks that the log follows the snapshot without a gap.
func (w *WAL) settle(rec *Recovered) error {
	meta := rec.Snapshot.Metadata
	next, term := meta.Index+1, meta.Term
	for i, e := range rec.Entries {
		if e.Term < term { // of before a snapshot from the leader, whose reset was not written any more
			rec.Entries = rec.Entries[:i]
			break
		}
		if e.Index != next {
			return fmt.Errorf("%w: %s: entry %d follows %d", ErrCorrupt, w.o.Dir, e.Index, next-1)
		}
		next, term = e.Index+1, e.Term
	}
	w.last = next - 1
	if rec.HardState.Term < meta.Term { // power went between the snapshot and the vote with it: nobody had this vote
		rec.HardState.Term, rec.HardState.Vote = meta.Term, 0
	}
	if rec.HardState.Commit < meta.Index {
		rec.HardState.Commit = meta.Index
	}
	if rec.HardState.Term < term {
		return fmt.Errorf("%w: %s: the last entry has term %d, the vote %d", ErrCorrupt, w.o.Dir, term, rec.HardState.Term)
	}
	if rec.HardState.Commit > w.last {
		return fmt.Errorf("%w: %s: entries up to %d are committed, the last one is %d", ErrCorrupt, w.o.Dir,
			rec.HardState.Commit, w.last)
	}
	w.hardState = rec.HardState
	return nil
}
