package state

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"skylark/codec"
	"skylark/internal/tablelog"
	"skylark/store"
)

// rewindToSnapshot makes the last snapshot in the log the next record to apply. It reports whether there is one.
func (l *Log) rewindToSnapshot() bool {
	st := l.o.Store
	for at := st.MaxOffset(codec.StateTopic, 0) - 1; at >= st.MinOffset(codec.StateTopic, 0); at-- {
		_, flags, ok := l.flagsAt(at)
		if !ok {
			return false
		}
		if flags&(firstPart|snapshot) == firstPart|snapshot {
			l.at, l.imageAt = position{next: at}, position{next: at}
			return true
		}
	}
	return false
}

// flagsAt returns the place and the flags of a state record, if it can be read.
func (l *Log) flagsAt(at codec.QueueOffset) (p codec.PhyOffset, flags byte, ok bool) {
	entries := l.o.Store.QueueEntries(codec.StateTopic, 0, at, 1)
	if len(entries) == 0 {
		return 0, 0, false
	}
	rec, err := l.read(entries[0].PhyOffset)
	if err != nil || len(rec.Body) <= partHeader {
		return 0, 0, false
	}
	return entries[0].PhyOffset, rec.Body[1], true
}

// HasImage reports whether the replica has a snapshot and every batch since. It does not wait.
func (l *Log) HasImage() bool { return l.complete.Load() }

// LacksImage reports whether a replica has no image although the last master, which began at epochStart, wrote state
// records. Its tables then miss changes. If that master wrote none, the tables' files are all the state there is.
func (l *Log) LacksImage(epochStart func() codec.PhyOffset) bool {
	if !l.Logging() || l.HasImage() || l.leading.Load() {
		return false
	}
	st, from := l.o.Store, epochStart()
	l.mu.Lock()
	defer l.mu.Unlock()
	end := st.MaxOffset(codec.StateTopic, 0)
	if l.catchUp(); l.HasImage() || l.polling || end == 0 || from < 0 {
		return false
	}
	for at := end - 1; at >= st.MinOffset(codec.StateTopic, 0); at-- {
		p, flags, ok := l.flagsAt(at)
		if !ok || flags&lastPart != 0 {
			return !ok || p >= from
		}
	}
	return from < st.MinPhyOffset()
}

// Image returns the confirmed state with its position, or nil if the image is not complete. A master of format version 3
// asks for it if it was elected without one.
func (l *Log) Image() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.catchUp(); !l.HasImage() {
		return nil
	}
	image := l.image
	image[queueEnds] = l.readQueueEnds(l.imageAt.phyOffset + 1)
	return encodeCheckpoint(l.imageAt, image.encode(), new(batch).encode())
}

// TablesAt is the log offset before which the tables have every change, or 0 if that is unknown. It does not wait.
func (l *Log) TablesAt() codec.PhyOffset { return codec.PhyOffset(l.tablesAt.Load()) }

// ExportTables returns the tables as they are, for ImportTables.
func (l *Log) ExportTables() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.readTables().encode()
}

func (l *Log) readTables() *batch {
	b := new(batch)
	for id := tableCount; id > 0; id-- {
		b[id-1] = l.tables[id-1].Snapshot()
	}
	return b
}

// ImportTables lessens the loss of a replica that must lead without an image. It takes the older tables of another, and
// applies the records of its own log to them again.
func (l *Log) ImportTables(data []byte) error {
	tables, err := decodeBatch(data)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil || l.HasImage() || l.leading.Load() {
		return err
	}
	err = l.restore(tables)
	l.at, l.parts = position{next: l.o.Store.MinOffset(codec.StateTopic, 0)}, assembler{}
	l.catchUp()
	return err
}

// readQueueEnds lists where each queue ends. A replica cannot learn that from its log if that begins behind the
// queue's last message. As master it would number the queue from 0 again, below the groups' offsets.
//
// The empty key holds asOf, the end of the log before any deletion that the list may not show.
func (l *Log) readQueueEnds(asOf codec.PhyOffset) tablelog.Entries {
	e := tablelog.Entries{"": binary.AppendUvarint(nil, uint64(asOf))}
	for end := range l.o.Store.QueueEnds {
		e[end.Topic+"@"+strconv.Itoa(int(end.QueueID))] = binary.AppendUvarint(nil, uint64(end.Next))
	}
	return e
}

// startQueues applies what readQueueEnds has listed for the snapshot that ends with the record at p.
func (l *Log) startQueues(e tablelog.Entries, p codec.PhyOffset) error {
	if len(e) == 0 {
		return nil
	}
	asOf, _ := binary.Uvarint(e[""])
	var ends []store.QueueEnd
	for key, value := range e {
		if key == "" {
			continue
		}
		i := strings.LastIndexByte(key, '@')
		id, err := strconv.ParseInt(key[i+1:], 10, 32)
		next, n := binary.Uvarint(value)
		if i < 0 || err != nil || n <= 0 {
			return fmt.Errorf("%w: the end of queue %q", errMalformed, key)
		}
		ends = append(ends, store.QueueEnd{Topic: key[:i], QueueID: int32(id), Next: store.QueueOffset(next)})
	}
	if err := l.o.Store.ContinueQueues(ends, codec.PhyOffset(asOf)); err != nil {
		return err
	}
	return l.o.Store.Backfill().QueueEndsKnown(p)
}
