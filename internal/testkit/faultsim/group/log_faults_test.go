package group

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/vfs"
)

// The last bytes of two fields of a record that no checksum covers.
const queueIDEnd, queueOffsetEnd = 15, 27

// span is a part of one log file.
type span struct{ from, to int64 }

func (s span) contains(at int64) bool { return s.from <= at && at < s.to }

// bytesAt returns nil if the machine lacks the file.
func (s span) bytesAt(m *machine) []byte {
	data, err := vfs.ReadFile(m.disk, logFile(s.from-s.from%logFileSize))
	if err != nil {
		return nil
	}
	return data[s.from%logFileSize:][:s.to-s.from]
}

// damageLog spoils a confirmed part of the log on one or two brokers, which are stopped or running. The third, which has it,
// stays away meanwhile, sometimes for longer than any timeout.
func (w *world) damageLog() {
	w.pass(w.someTime())
	w.awaitSync()
	away := pick(w.rnd, w.brokers...)
	others := w.others(away)
	if w.rnd.IntN(2) == 0 {
		away.pause()
	} else {
		away.kill()
	}
	shared := span{w.agedTo, confirmedOffset(away)}
	for _, m := range w.brokers {
		shared = span{max(shared.from, m.logFiles()[0]), min(shared.to, confirmedOffset(m))}
	}
	records := recordsOf(away, shared.from, shared.to)
	if len(records) == 0 {
		return
	}
	damaged, spoil := w.drawDamage(records, shared)
	want := damaged.bytesAt(away)
	w.damaged = damaged
	defer func() { w.damaged = span{} }()
	var running []*machine
	for _, m := range others[:1+w.rnd.IntN(2)] {
		w.note("damage %v on %v", damaged, m)
		if damaged.to-damaged.from < logFileSize && w.rnd.IntN(2) == 0 {
			spoil(m)
			running = append(running, m)
			continue
		}
		pick(w.rnd, m.kill, m.stop)()
		spoil(m)
		m.start()
	}
	w.pass(pick(w.rnd, time.Second, 40*time.Second))
	away.revive()
	for _, m := range running { // no read may have met the damage, and the scrubber's next pass is an hour away
		w.pass(w.someTime())
		m.stop()
		m.start()
	}
	w.awaitRestored(want, others...)
}

// awaitRestored ends an episode when some brokers have the right bytes in the damaged span, unless that has expired.
func (w *world) awaitRestored(want []byte, machines ...*machine) {
	if !within(3*time.Minute, func() bool {
		return !slices.ContainsFunc(machines, func(m *machine) bool {
			return m.logFiles()[0] <= w.damaged.from && !bytes.Equal(w.damaged.bytesAt(m), want)
		})
	}) {
		w.fatalf("message lost: %v is not restored", w.damaged)
	}
	w.stopClients()
	elapse(time.Minute) // the queue locks of so long an episode expire one after the other
}

// copyDamagedLog has a new disk copy the log of a master in which a message names another queue or offset.
func (w *world) copyDamagedLog() {
	w.pass(w.someTime())
	master := w.awaitSync()
	copier, from := pick(w.rnd, w.others(master)...), w.agedTo
	for _, m := range w.brokers {
		from = max(from, m.logFiles()[0])
	}
	records := recordsOf(master, from, confirmedOffset(master))
	maps.DeleteFunc(records, func(_ int64, b []byte) bool { return string(sure(codec.ParseRecord(b, false)).Topic) != topic })
	if w.awaitSync(); len(records) == 0 {
		return
	}
	at := pick(w.rnd, slices.Sorted(maps.Keys(records))...)
	w.damaged = span{at, at + int64(len(records[at]))}
	defer func() { w.damaged = span{} }()
	want, position := w.damaged.bytesAt(master), pick[int64](w.rnd, queueIDEnd, queueOffsetEnd)
	w.note("damage byte %d of %v on %v", position, w.damaged, master)
	sure(0, master.disk.Corrupt(logFile(at-at%logFileSize), at%logFileSize+position, 1, func(b []byte) { b[0] ^= 1 }))
	w.forgetful = append(w.forgetful, copier)
	copier.wipe()
	copier.start()
	w.awaitComplete(copier)
	w.awaitRestored(want, master, copier)
}

// drawDamage chooses a record, several of them, or a file from the middle of the log. Most are recent, and so still awaited.
func (w *world) drawDamage(records map[int64][]byte, shared span) (span, func(m *machine)) {
	places := slices.Sorted(maps.Keys(records))
	first := max(len(places)-1-w.rnd.IntN(pick(w.rnd, 20, 200)), 0)
	at, file := places[first], places[first]-places[first]%logFileSize
	damaged := span{at, at + int64(len(records[at]))}
	switch n := w.rnd.IntN(6); {
	case n == 0 && file-logFileSize > shared.from:
		return span{file - logFileSize, file}, func(m *machine) { sure(0, m.disk.Remove(logFile(file-logFileSize))) }
	case n < 3:
		for _, next := range places[first:min(first+1+w.rnd.IntN(8), len(places))] {
			if next < file+logFileSize {
				damaged.to = next + int64(len(records[next]))
			}
		}
		return damaged, func(m *machine) {
			sure(0, m.disk.Corrupt(logFile(file), at-file, damaged.to-at, func(b []byte) { clear(b) }))
		}
	}
	return damaged, func(m *machine) { m.damageRecord(at) }
}
