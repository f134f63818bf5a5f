package group

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"skylark/internal/vfs"
)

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
	if !within(3*time.Minute, func() bool {
		return !slices.ContainsFunc(others, func(m *machine) bool {
			return m.logFiles()[0] <= damaged.from && !bytes.Equal(damaged.bytesAt(m), want)
		})
	}) {
		w.fatalf("message lost: %v is not restored", damaged)
	}
	w.stopClients()
	elapse(time.Minute) // the queue locks of so long an episode expire one after the other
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
