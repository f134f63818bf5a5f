package state

import (
	"encoding/binary"
	"errors"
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
		entries := st.QueueEntries(codec.StateTopic, 0, at, 1)
		if len(entries) == 0 {
			return false
		}
		rec, err := l.read(entries[0].PhyOffset)
		if err != nil || len(rec.Body) <= partHeader {
			return false
		}
		if rec.Body[1]&(firstPart|snapshot) == firstPart|snapshot {
			l.at, l.imageAt = position{next: at}, position{next: at}
			return true
		}
	}
	return false
}

// LacksImage reports whether a replica has followed state records without getting all of the state. Its tables
// must not become the group's while another replica can give it an Image.
func (l *Log) LacksImage() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp()
	return l.logging.Load() && !l.complete && !l.polling
}

// Image returns the confirmed state with its position, for Borrow. It is nil if the image is not complete.
func (l *Log) Image() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.catchUp(); !l.complete {
		return nil
	}
	image := l.image
	image[queueEnds] = l.readQueueEnds(l.imageAt.phyOffset + 1)
	return encodeCheckpoint(l.imageAt, image.encode(), new(batch).encode())
}

// Borrow sets the tables of a new master to another replica's Image and the records behind it. Lead follows.
// The log's last master began at epochStart. If it wrote no state records, the image is older than the tables.
func (l *Log) Borrow(data []byte, epochStart codec.PhyOffset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.catchUp(); l.complete || l.leading.Load() {
		return nil
	}
	at, image, _, err := decodeCheckpoint(data)
	switch {
	case err != nil:
		return err
	case image == nil:
		return errors.New("the replica has no image")
	case max(at.phyOffset, l.at.phyOffset) < epochStart:
		return errors.New("the image is older than the last master")
	}
	own, ends := l.at, image.take(queueEnds)
	if l.at = at; at.phyOffset >= l.o.Store.MinPhyOffset() && l.wasCut() {
		l.at = own
		return errors.New("the image belongs to another log")
	}
	l.image, l.imageAt, l.parts, l.complete, l.borrowed = *image, at, assembler{}, true, true
	err = errors.Join(l.restore(&l.image), l.startQueues(ends))
	if first := l.o.Store.MinOffset(codec.StateTopic, 0); at.next < first {
		l.o.Log.Error("state records between the image and this log are missing", "records", int64(first-at.next))
		l.at = position{next: first}
	}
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

// startQueues applies what readQueueEnds has listed.
func (l *Log) startQueues(e tablelog.Entries) error {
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
	return l.o.Store.ContinueQueues(ends, codec.PhyOffset(asOf))
}
