package pop

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// Releases up to format version 3 repeated the offsets of POP in a mapped file, for a start after a crash. It is read
// once, and removed when the table of open deliveries is saved.
//
// Layout, big endian: the magic, the time of the last touch in ms, a ring of the messages that were returned last, then
// entries, each aligned to 8 bytes: what the log must have for the offset to be right (its end, 8), the offset (8), length
// of the name (2), name: topic, group and queue id with '@' between. A zero length ends the entries. A place of the ring is
// the end of the log (8) and revive queue + 1 (8 bits), offset of the check point (51 bits), number of the message (5 bits).
//
// Each name is followed by the CRC-32 of its entry, and each place of the ring by its own and 4 unused bytes. What fails
// its check is ignored, which repeats messages. Version 1 of the file, which is still read, has no checksums.
//
// An offset, or a message of the ring, counts only if the log has all that was put before it: a power cut may keep the
// page of the offset and lose the messages that it passes over. And only if consumerOffset.json is not younger than the last
// touch: then another broker has used the directory meanwhile.

const (
	progressMagic   = 0x534b504f50303202 // SKPOP02
	progressMagicV1 = 0x534b504f50303101
	// progressRing are the messages of the ring: those of check points that are not passed yet by the revive offset.
	progressRing = 1 << 14
	progressCell = 18 // before the name
	// progressSlack is how much younger consumerOffset.json may be than the last touch, in ms.
	progressSlack = 500
)

// LoadProgress is the second half of Load, for a caller that has replaced the offsets since.
func (s *Service) LoadProgress() error {
	end := int64(s.o.Store.MaxPhyOffset())
	s.lastPut.Store(end)
	data, err := readProgress(s.o.FS, s.o.ProgressFile, s.o.OffsetFile)
	if err != nil {
		s.o.Log.Warn("offsets of before a crash left out, messages may come again", "error", err)
	}
	entries, returned := parseProgress(data, end)
	for _, e := range entries {
		if e.log <= end && (e.next == 0 || e.log > int64(s.o.DeletedBefore(e.topic))) && int64(s.committed(e.queueKey)) < e.next {
			s.setOffset(e.queueKey, codec.QueueOffset(e.next))
		}
	}
	if s.hadProgress = len(entries) > 0 || err != nil; !s.o.Follower() {
		s.returnedBefore = returned
	}
	return nil
}

// removeProgress must be durable: the entries that lay beyond the log would count once that has grown.
func (s *Service) removeProgress() error {
	if _, err := s.o.FS.Stat(s.o.ProgressFile); err != nil {
		return nil
	}
	if err := s.o.Offsets.Save(); err != nil {
		return err
	}
	return errors.Join(s.o.FS.Remove(s.o.ProgressFile), s.o.FS.SyncDir(path.Dir(s.o.ProgressFile)))
}

// checkPointAt is the place of a check point in the revive topic.
type checkPointAt struct {
	queueID int32
	offset  codec.QueueOffset
}

// progressEntry is an offset of the file.
type progressEntry struct {
	queueKey
	log, next int64
}

// readProgress returns nil if there is no file. offsets is consumerOffset.json.
func readProgress(fsys vfs.FS, path, offsets string) ([]byte, error) {
	data, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil || len(data) < 16 || int64At(data, 0) != progressMagic && int64At(data, 0) != progressMagicV1 {
		return nil, cmp.Or(err, fmt.Errorf("pop: %s is no progress file", path))
	}
	if info, err := fsys.Stat(offsets); err == nil && info.ModTime().UnixMilli() > int64At(data, 8)+progressSlack {
		return nil, fmt.Errorf("pop: another broker has used the directory since: %s is older than %s", path, offsets)
	}
	return data, nil
}

// parseProgress returns the entries, and the bits of the messages that were returned before the log's end.
func parseProgress(data []byte, end int64) (entries []progressEntry, returned map[checkPointAt]uint32) {
	at, seal, sumBytes, returned := 16, persist.Suffix32, crc32.Size, map[checkPointAt]uint32{}
	if len(data) >= at && int64At(data, 0) == progressMagicV1 {
		seal, sumBytes = persist.NoSeal, 0
	}
	take := func(n int) (item []byte, ok bool) {
		item, at = data[min(at, len(data)):], at+(n+sumBytes+7)&^7
		if len(item) < n+sumBytes {
			return nil, false
		}
		return seal.Open(item[:n+sumBytes])
	}
	for range progressRing {
		if place, ok := take(16); ok && int64At(place, 0) <= end && int64At(place, 8) > 0 {
			v := int64At(place, 8)
			returned[checkPointAt{int32(v>>56) - 1, codec.QueueOffset(v >> 5 & (1<<51 - 1))}] |= 1 << (v & 31)
		}
	}
	for at+progressCell <= len(data) && binary.BigEndian.Uint16(data[at+16:]) > 0 {
		size := progressCell + int(binary.BigEndian.Uint16(data[at+16:]))
		if cell, ok := take(size); ok && int64At(cell, 8) >= 0 {
			if k, ok := parseProgressName(string(cell[progressCell:size])); ok {
				entries = append(entries, progressEntry{k, int64At(cell, 0), int64At(cell, 8)})
			}
		}
	}
	return entries, returned
}

func int64At(b []byte, at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
