package faultsim

import (
	"strconv"
	"strings"
	"syscall"
	"time"

	"skylark/config"
)

// archiveKind is what keeps messages when their log file expires.
type archiveKind int

const (
	noArchive archiveKind = iota
	tiered
	compacted
	retained // reserve.time is longer than the log's
)

// archiveKinds take turns. Their number has no factor in common with those of the queue stores and flush modes.
var archiveKinds = []archiveKind{noArchive, tiered, compacted, noArchive, tiered, compacted, retained}

var archiveSettings = map[archiveKind]string{
	tiered: "messageStorePlugIn=" + config.TieredPlugIn + "\ntieredStoreFilePath=/tier\n" +
		"tieredStoreGroupCommitTimeout=3000\ntieredStoreGroupCommitSize=8192\n",
	compacted: "compactionMappedFileSize=8192\ncompactionScheduleInternal=3000\nmaxOffsetMapSize=128\n",
	retained:  "compactionMappedFileSize=8192\ncompactionScheduleInternal=3000\n",
}

// key differs from the others in more than one bit.
func (m *message) key() string { return strconv.Itoa(111 * (m.id % 5)) }

// mustStay tells whether a pull has to find the occupant of a slot.
func (w *world) mustStay(at slot, o occupant) bool {
	if w.archive == tiered || o.phyOffset >= w.broker.Store().MinPhyOffset() {
		return true
	}
	if w.archive == noArchive || at.topic == retryTopic {
		return false
	}
	if w.archive == retained {
		return true
	}
	for later, other := range w.slots {
		if later.topic == at.topic && later.queueID == at.queueID && later.offset > at.offset && other.key() == o.key() {
			return false
		}
	}
	return true
}

// expireIntoFault has the log expire while the power goes, or a sync fails, in the middle of the archive's work.
func (w *world) expireIntoFault() {
	w.expire()
	fs, seed, cut := w.fs, w.rnd.Uint64(), w.rnd.IntN(2) == 0
	dirs := map[archiveKind]string{tiered: "/tier/", compacted: "/compacted", retained: "/compacted"}
	w.atComingSync(dirs[w.archive], func(name string) error {
		if cut {
			w.powerGoes(fs, seed)
			return nil
		}
		w.note("sync of %s fails", name)
		if strings.Contains(name, "/compacted.") { // a file of the store itself, as in failSync
			w.unsafeSince.CompareAndSwap(0, time.Now().UnixMilli())
		}
		return syscall.EIO
	})
	w.wait(flushTime)
}
