package pop

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"sync/atomic"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
	"skylark/internal/atomicmax"
	"skylark/internal/clock"
	"skylark/internal/persist"
	"skylark/internal/slowlock"
	"skylark/internal/varint"
	"skylark/internal/vfs"
	"skylark/store"
)

// The table is saved with its position in the log, so that a start reads only the records after that. The file may show the
// effects of later records too; applying those again changes nothing. See docs/internals/pop-formats.md for the bytes.

const (
	tableFile  = "popDeliveries"
	tableMagic = "SKYPOP01"
	// maxUnsavedMillis is how long the changes of a large table may wait, if they are few.
	maxUnsavedMillis = 60_000
)

// snapshot is an encoded table. It is written when the log is confirmed and durable up to end, since a cut would falsify it.
type snapshot struct {
	of            *table
	data          []byte
	queues        []queueKey
	position, end codec.PhyOffset
}

// author says who has saved a table. The numbers are stored.
type author int64

const (
	bySlave author = iota + 1
	byMaster
	byStoppingMaster // so any later records are another broker's
)

// saver is the state of the file.
type saver struct {
	slowlock.Mutex
	pending  *snapshot
	position codec.PhyOffset // of the file
	at       int64           // steady ms
	// movedAt is the end of the log at a move that no record shows, or 0. The file must get past the records before it.
	movedAt atomic.Int64
}

func (s *Service) noteUnrecordedMove() {
	atomicmax.Raise(&s.saver.movedAt, int64(s.o.Store.MaxPhyOffset()))
}

func (s *Service) tablePath() string { return path.Join(path.Dir(s.o.OrderFile), tableFile) }

// SaveTable writes the open deliveries if they have changed enough, or if the file needs the log before end.
func (s *Service) SaveTable(end codec.PhyOffset) error {
	f := &s.saver
	f.Lock()
	defer f.Unlock()
	data := s.confirmedSnapshot(end)
	if data == nil {
		return nil
	}
	err := s.flushLog()
	if err == nil && f.pending.of.serving.Load() { // a start moves the offsets over later records only
		for _, k := range f.pending.queues {
			s.Position(k.topic, k.group, k.queueID) // waits for a pop that has appended and not committed yet
		}
		err = errors.Join(s.o.Offsets.Save(), s.order.save(s.o.FlushLog))
	}
	if err == nil {
		err = vfs.WriteFileAtomic(s.o.FS, s.tablePath(), persist.Suffix32.Wrap(data), false)
	}
	if err != nil {
		return fmt.Errorf("pop: the open deliveries are not saved: %w", err)
	}
	f.pending, f.position, f.at = nil, f.pending.position, s.steady()
	return s.removeProgress()
}

// savePastMove waits up to two seconds, since the table follows only the records that are confirmed and dispatched.
func (s *Service) savePastMove() error {
	f := &s.saver
	for at, began := f.movedAt.Load(), s.steady(); at > 0 && s.leads(); clock.Sleep(s.o.Clock, tick/10, nil, nil) {
		if err := s.SaveTable(codec.PhyOffset(at)); err != nil {
			return err
		}
		f.Lock()
		saved := int64(f.position) >= at
		if f.Unlock(); saved {
			f.movedAt.CompareAndSwap(at, 0)
			break
		} else if s.steady()-began > 2000 {
			return errors.New("pop: a crash may undo the last change of offsets, because the log is not confirmed; try again")
		}
	}
	return nil
}

func (s *Service) flushLog() error {
	if st, ok := s.o.Store.(*store.MessageStore); ok && st.FlushedWhere() < st.MaxPhyOffset() {
		return st.Flush()
	}
	return nil
}

// confirmedSnapshot returns what is to be written now, or nil. It ends with the last record that was read, which proves at a
// start that the log still has all that the snapshot shows.
func (s *Service) confirmedSnapshot(end codec.PhyOffset) []byte {
	s.following.Lock()
	defer s.following.Unlock()
	if s.catchUp() != nil || s.stance == acts || s.resumeFrom >= 0 && !s.o.Follower() {
		return nil
	}
	t, f := s.table.Load(), &s.saver
	if f.pending != nil && (f.pending.of != t || f.pending.position < end) {
		f.pending, t.unsaved = nil, t.unsaved+1
	}
	if f.pending == nil {
		few := t.unsaved < (t.size.Load()+t.keyedSize.Load())/4
		if f.position >= end && (t.unsaved == 0 || few && s.steady()-f.at < maxUnsavedMillis && !s.anyMovedBack()) {
			return nil
		}
		f.pending, t.unsaved = s.encodeTable(t), 0
	}
	if s.follow(t) != nil || t.position < f.pending.end {
		return nil
	}
	return varint.Append(f.pending.data, int64(t.last), t.lastTime)
}

func (s *Service) encodeTable(t *table) *snapshot {
	out, now, by := &snapshot{of: t, position: t.position}, s.steady(), byMaster
	if !t.serving.Load() && (s.stance != leads || s.offsetsLag && s.revive.stopping()) {
		by = bySlave
	} else if s.revive.stopping() {
		by = byStoppingMaster
	}
	b := varint.Append(varint.AppendText([]byte(tableMagic), s.o.BrokerName), s.o.Clock.Millis(), int64(t.last),
		int64(t.position), int64(t.origin), int64(t.copiesUntil), int64(by))
	b = slices.Grow(b, 40*int(t.size.Load()+t.keyedSize.Load())) // so that no queue waits while it is copied
	t.each(func(d *deliveries) {
		out.queues = append(out.queues, d.queueKey)
		b = varint.Append(varint.AppendText(b, d.topic, d.group, d.broker), int64(d.queueID))
		for _, e := range d.byTime {
			if !e.is(buffered) {
				b = e.append(b, now)
			}
		}
		b = d.keyed.Append(varint.Append(b, 0), now)
	})
	if out.data = varint.AppendText(b, ""); t.serving.Load() {
		out.end = codec.PhyOffset(s.lastRecord.Load())
	}
	return out
}

func (e *open) append(b []byte, now int64) []byte {
	b = varint.Append(b, int64(e.count), int64(e.start), e.popTime, e.invisible, e.deadline-now, int64(e.phy),
		int64(e.reviveQID), int64(e.reviveAt), int64(e.acked), int64(e.rePuts), int64(e.flags&savedFlags))
	if e.diffs == nil {
		return varint.Append(b, 0)
	}
	b = varint.Append(b, 1)
	for _, diff := range *e.diffs {
		b = varint.Append(b, int64(diff))
	}
	return b
}

// readOpen returns nil at the end of a queue. savedAt is the time of the file on the steady clock.
func readOpen(r *varint.Reader, savedAt int64) *open {
	count := r.Int()
	if !r.Require(count >= 0 && count <= 32) || count == 0 {
		return nil
	}
	e := &open{count: int8(count), start: codec.QueueOffset(r.Int()), popTime: r.Int(), invisible: r.Int(),
		deadline: savedAt + r.Int(), phy: codec.PhyOffset(r.Int()), reviveQID: int32(r.Int()),
		reviveAt: codec.QueueOffset(r.Int()), acked: uint32(r.Int()), rePuts: int8(r.Int()), flags: flags(r.Int()) & savedFlags}
	if e.acked &= e.all(); r.Int() != 0 {
		e.diffs = new(make([]int32, count))
		for i := range count {
			(*e.diffs)[i] = int32(r.Int())
		}
	}
	return e
}

var errOtherLog = errors.New("pop: the saved table does not fit the log")

func (s *Service) decodeTable(data []byte) (*table, error) {
	data, intact := persist.Suffix32.Open(data)
	if !intact || !bytes.HasPrefix(data, []byte(tableMagic)) {
		return nil, errors.New("pop: the saved table is damaged")
	}
	r, t := &varint.Reader{Rest: data[len(tableMagic):]}, newTable()
	broker, savedAt, last := r.Text(), s.deadline(r.Int(), 0), codec.PhyOffset(r.Int())
	t.position, t.origin, t.copiesUntil = codec.PhyOffset(r.Int()), codec.PhyOffset(r.Int()), codec.PhyOffset(r.Int())
	t.savedBy = author(r.Int())
	for topic := r.Text(); topic != ""; topic = r.Text() {
		group, owner := r.Text(), r.Text()
		d := t.lock(brokerQueue{queueKey{topic, group, int32(r.Int())}, owner}, true)
		for e := readOpen(r, savedAt); e != nil; e = readOpen(r, savedAt) {
			if d.add(e); e.reviveAt >= 0 {
				t.noteRevived(entry{d, e})
			}
		}
		d.setKeyed(keyorder.Read(r, savedAt))
		d.Unlock()
	}
	for _, list := range t.revived {
		slices.SortFunc(list, func(a, b entry) int { return cmp.Compare(a.reviveAt, b.reviveAt) })
	}
	t.last, t.lastTime = codec.PhyOffset(r.Int()), r.Int()
	if first, _ := s.logBounds(); r.Err != nil || !s.hadName(broker) || t.position < first || !s.fitsLog(t) {
		return nil, cmp.Or(r.Err, errOtherLog)
	}
	t.last, t.lastTime = last, 0
	return t, nil
}

// loadTable returns the saved table. After an error it returns one that reads the whole log.
func (s *Service) loadTable() (t *table, err error) {
	data, err := vfs.ReadFile(s.o.FS, s.tablePath())
	if err == nil {
		t, err = s.decodeTable(data)
	}
	if err != nil {
		first, _ := s.logBounds()
		t = s.tableFrom(first, math.MaxInt64)
	}
	return t, err
}

// A run that follows a crash may stop cleanly before it has moved the offsets along the log. It then leaves a mark with the
// end of the log, which counts as the crash as long as no other broker has appended.
func (s *Service) crashMarkPath() string { return s.tablePath() + ".crashed" }

func (s *Service) loadCrashMark() {
	if end, err := vfs.ReadFile(s.o.FS, s.crashMarkPath()); err == nil {
		s.o.Crashed = s.o.Crashed || string(end) == fmt.Sprint(int64(s.loadedEnd))
	}
}

func (s *Service) saveCrashMark() error {
	if _, err := s.o.FS.Stat(s.tablePath()); err != nil || !s.o.Crashed || s.loaded && (s.resumeFrom < 0 || s.o.Follower()) {
		return nil
	}
	return vfs.WriteFileAtomic(s.o.FS, s.crashMarkPath(), fmt.Append(nil, int64(s.o.Store.MaxPhyOffset())), false)
}
