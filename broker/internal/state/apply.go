package state

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/shared/storeerr"
	"skylark/internal/tablelog"
)

// entriesPerRead is how many records are looked up at once.
const entriesPerRead = 64

// position names the last record that was read.
type position struct {
	next      codec.QueueOffset // behind it, in the queue of state records
	phyOffset codec.PhyOffset
	storeTime int64 // tells it from another record at that place, after a cut; 0 if none was read
}

// replica is what a broker has made of its confirmed log.
type replica struct {
	image batch
	// complete means that the image has a snapshot and every batch since. Otherwise it is empty.
	complete atomic.Bool
	// tablesAt is the log offset before which the tables are known to have every change.
	tablesAt atomic.Int64
	at       position // of the last record
	imageAt  position // of the last record that ended a batch
	parts    assembler
	// own are the consumer offsets that were committed on this slave. They stay until a record replaces them.
	own batch
	// strays are the keys of topics, groups and users that were changed on this slave. Their values are not used.
	strays batch
	// stale means that the tables must be compared with the image.
	stale bool
	// polling means that the master writes no state records. Those in the log are older than the tables.
	polling bool
	saved   checkpointState
	problem string
	buf     []byte
}

// beginAtEnd gives the image up and leaves out the records that are in the log: the tables may be newer than those.
func (l *Log) beginAtEnd() {
	l.at, l.parts = position{next: l.o.Store.MaxOffset(codec.StateTopic, 0)}, assembler{}
	l.report(l.invalidate())
}

// invalidate gives the image up. The tables stay as they are until a snapshot comes.
func (l *Log) invalidate() error {
	l.image, l.own, l.strays, l.stale = batch{}, batch{}, batch{}, false
	l.complete.Store(false)
	if l.leading.Load() {
		l.writer.wantSnapshot = true
		chans.Notify(l.changed)
	}
	if l.imageAt = l.at; l.polling {
		return l.removeCheckpoint()
	}
	l.saved.due = true // in case that it fails
	return l.save()
}

// lose is invalidate for records that are missing or cannot be read.
func (l *Log) lose(why error) {
	if l.HasImage() {
		l.o.Log.Warn("the replicated state needs a new snapshot", "reason", why)
	}
	l.parts = assembler{}
	l.report(l.invalidate())
}

// read returns the record at p, which is valid until the next call.
func (l *Log) read(p codec.PhyOffset) (codec.Record, error) {
	raw, err := l.o.Store.ReadRecord(p, l.buf)
	if err != nil {
		return codec.Record{}, err
	}
	l.buf = raw
	return codec.ParseRecord(raw, false)
}

// wasCut reports whether the log has lost the last record that was read, other than by expiry.
func (l *Log) wasCut() bool {
	st := l.o.Store
	if l.at.storeTime == 0 || l.at.phyOffset < st.MinPhyOffset() { // expiry keeps the end of a queue
		return l.at.next > st.MaxOffset(codec.StateTopic, 0)
	}
	rec, err := l.read(l.at.phyOffset)
	return storeerr.IsGone(err) || err == nil && (rec.StoreTimestamp != l.at.storeTime || rec.QueueOffset != l.at.next-1)
}

// catchUp applies the confirmed records that are new. mu is held.
func (l *Log) catchUp() {
	st := l.o.Store
	if !l.logging.Load() {
		return
	}
	if !l.leading.Load() && l.wasCut() {
		l.at = position{next: st.MaxOffset(codec.StateTopic, 0)}
		l.lose(errors.New("the log was cut before its last state record"))
	}
	for l.at.next < st.MaxOffset(codec.StateTopic, 0) {
		if first := st.MinOffset(codec.StateTopic, 0); l.at.next < first {
			l.at = position{next: first}
			l.lose(errors.New("the log begins after state records that were not applied"))
		}
		entries := st.QueueEntries(codec.StateTopic, 0, l.at.next, entriesPerRead)
		if len(entries) == 0 {
			return
		}
		for _, e := range entries {
			if err := l.take(e.PhyOffset); err != nil {
				l.report(err)
				return
			}
		}
	}
}

// take applies one record. After an error it must be taken again.
func (l *Log) take(p codec.PhyOffset) error {
	rec, err := l.read(p)
	if err != nil && !storeerr.IsGone(err) {
		return err
	}
	l.at = position{l.at.next + 1, p, rec.StoreTimestamp}
	var b *batch
	var isSnapshot bool
	if err == nil {
		b, isSnapshot, err = l.parts.add(rec.Body)
	}
	if err != nil {
		l.lose(fmt.Errorf("state record at %d: %w", p, err))
	}
	if b == nil || l.polling {
		return nil
	}
	ends := b.take(queueEnds)
	defer func() { l.report(l.startQueues(ends, p)) }() // after the tables: a topic decides the format of its queues
	l.imageAt = l.at
	l.saved.unsavedBytes += rec.TotalSize
	follows := !l.leading.Load()
	if follows {
		l.settle() // first, so that the record replaces what was changed here
	}
	switch {
	case isSnapshot:
		maps.DeleteFunc(l.own[Offsets], func(key string, _ []byte) bool {
			return !bytes.Equal(l.image[Offsets][key], b[Offsets][key])
		})
		l.image, l.stale, l.saved.due = batch{}, follows, true
		l.complete.Store(true)
		l.image.apply(b)
	case l.HasImage():
		l.image.apply(b)
		for key := range b[Offsets] {
			delete(l.own[Offsets], key)
		}
	}
	if l.HasImage() {
		l.tablesAt.Store(int64(p) + 1)
	}
	if follows && !l.stale {
		l.report(l.applyToTables(b))
	} else if follows {
		l.report(errors.Join(l.retryTables(), l.renewLocks(b)))
	}
	return nil
}

// applyToTables makes changes in the tables. If that fails, they are compared with the image later.
func (l *Log) applyToTables(b *batch) (err error) {
	if b.tables()&durableTables != 0 {
		err = l.o.Store.Flush()
	}
	for id, changes := range b {
		if len(changes) > 0 {
			err = errors.Join(err, l.tables[id].Apply(changes))
		}
	}
	l.stale = l.stale || err != nil
	return err
}

// renewLocks follows a comparison with the image, which cannot see a renewal: that leaves the holder as it is.
func (l *Log) renewLocks(b *batch) error { return l.tables[Locks].Apply(b[Locks]) }

// retryTables sets the tables to the image if they may differ from it.
func (l *Log) retryTables() error {
	if !l.stale || !l.HasImage() {
		return nil
	}
	l.stale = false
	return l.restore(&l.image)
}

// restore makes the tables equal to an image, except for a slave's own offsets.
func (l *Log) restore(image *batch) (err error) {
	for id, t := range l.tables { // one by one, because a deletion changes other tables
		want := image[id]
		if len(l.own[id]) > 0 {
			want = tablelog.Entries{}
			want.Apply(image[id])
			want.Apply(l.own[id])
		}
		var b batch
		b[id] = t.Snapshot().Diff(want)
		err = errors.Join(err, l.applyToTables(&b))
	}
	return err
}

// settle deals with the changes that were made on this slave. Topics and groups, which consumers create where they read,
// stay until DropStrays. Under controllers the others are taken back. With fixed roles, consumers may work here while the
// master is away, and their offsets are kept for it.
func (l *Log) settle() {
	if l.dirty.Load() == 0 {
		return
	}
	changes := l.takeChanges()
	if !l.HasImage() {
		return
	}
	var undo batch
	for id, e := range changes {
		for key, v := range e {
			switch want := l.image[id][key]; {
			case bytes.Equal(v, want):
				delete(l.own[id], key)
			case l.o.Elected && TableID(id) >= Locks:
				undo.add(TableID(id), tablelog.Entries{key: want})
			case TableID(id) == Offsets && v != nil:
				l.own.add(Offsets, tablelog.Entries{key: v})
				l.saved.ownChanged = true
			case durableTables.has(TableID(id)):
				l.strays.add(TableID(id), tablelog.Entries{key: nil})
			}
		}
	}
	l.report(l.applyToTables(&undo))
}

// DropStrays takes back the changes of topics, groups and users that were made on this slave.
func (l *Log) DropStrays() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.catchUp(); l.Logging() && !l.leading.Load() {
		l.dropStrays()
	}
}

func (l *Log) dropStrays() {
	l.settle()
	undo := l.strays
	l.strays = batch{}
	for id, e := range undo {
		for key := range e {
			e[key] = l.image[id][key]
		}
	}
	l.report(l.applyToTables(&undo))
}

// applyTail gives the tables the records that are in the log and not confirmed. The image gets them when they are.
func (l *Log) applyTail() error {
	st, parts := l.o.Store, assembler{bytes.Clone(l.parts.data)}
	p := st.DispatchedWhere()
	l.catchUp()
	for end := st.MaxPhyOffset(); p < end && !l.polling; {
		rec, err := l.read(p)
		if err != nil && !storeerr.IsGone(err) {
			return err
		}
		if err == nil && string(rec.Topic) == codec.StateTopic && rec.QueueOffset >= l.at.next {
			b, isSnapshot, _ := parts.add(rec.Body) // take reports a record that cannot be read
			switch ends := b.take(queueEnds); {
			case b != nil && isSnapshot:
				err = errors.Join(l.restore(b), l.renewLocks(b), l.startQueues(ends, p))
			case b != nil:
				err = l.applyToTables(b)
			}
			if l.stale = true; err != nil { // they are ahead of the image, should this broker not come to lead
				return err
			}
		}
		next := st.NextRecord(p)
		if next <= p {
			return fmt.Errorf("state: the log cannot be read at %d", p)
		}
		p = next
	}
	if l.polling {
		l.polling = false
		l.beginAtEnd()
	}
	return nil
}

// OwnOffsets returns the offsets that were committed on this slave, each with the one that the log has.
func (l *Log) OwnOffsets() (own, logged tablelog.Entries) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp()
	if l.leading.Load() {
		return nil, nil
	}
	l.settle()
	own, logged = maps.Clone(l.own[Offsets]), tablelog.Entries{}
	for key := range own {
		logged[key] = l.image[Offsets][key]
	}
	return own, logged
}

// DropProgress takes back the progress that this slave has made as acting master: that of the delay levels, and the consumer
// offsets whose keys isProgress accepts.
func (l *Log) DropProgress(isProgress func(key string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.catchUp(); l.polling || l.leading.Load() || !l.HasImage() {
		return
	}
	l.settle()
	var undo batch
	undo[Delays] = l.tables[Delays].Snapshot().Diff(l.image[Delays])
	for key := range l.own[Offsets] {
		if isProgress(key) {
			delete(l.own[Offsets], key)
			l.saved.ownChanged = true
			undo.add(Offsets, tablelog.Entries{key: l.image[Offsets][key]})
		}
	}
	l.report(l.applyToTables(&undo))
}

// DropOwnOffset forgets an entry of OwnOffsets that the master has dealt with, unless it has changed since.
func (l *Log) DropOwnOffset(key string, value []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes.Equal(l.own[Offsets][key], value) {
		delete(l.own[Offsets], key)
		l.saved.ownChanged = true
	}
}
