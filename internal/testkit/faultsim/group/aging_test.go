package group

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
)

// logFileBytes is mappedFileSizeCommitLog.
const logFileBytes = 1 << 16

// rollLog fills two log files, and returns where the log ended before.
func (r *rig) rollLog(master *machine) int64 {
	end := int64(r.epochs(master).MaxOffset)
	for range 10 {
		m := r.newMessage(plain, probeTopic, 0)
		m.body = strings.Repeat("x", 15000)
		r.must(master, m.request())
	}
	return end
}

// logFiles returns the offsets of a broker's log files, in order.
func (m *machine) logFiles() (starts []int64) {
	names, _ := m.disk.List(logDir) // an empty store has no such directory
	for _, name := range names {
		if from, err := strconv.ParseInt(name, 10, 64); err == nil {
			starts = append(starts, from)
		}
	}
	slices.Sort(starts)
	return starts
}

func logFile(from int64) string { return path.Join(logDir, fmt.Sprintf("%020d", from)) }

// backdate makes the log files that begin before end old enough to expire, and reports whether there are any.
func (m *machine) backdate(end int64) (found bool) {
	for _, from := range m.logFiles() {
		if from < end && m.disk.Chtimes(logFile(from), time.Unix(1, 0)) == nil {
			found = true
		}
	}
	return found
}

// expireLog has all that is in the log now expire on the running brokers. They need the settings expiring.
func (r *rig) expireLog(master *machine) { r.awaitExpiry(r.rollLog(master), func() {}) }

func (r *rig) awaitExpiry(end int64, meanwhile func()) {
	r.note("the log expires up to %d", end)
	if !within(3*waitLimit, func() bool {
		meanwhile()
		left := false
		for _, m := range r.brokers {
			left = m.running() && m.backdate(end) || left
		}
		return !left
	}) {
		r.fatalf("no progress: the log does not expire up to %d", end)
	}
}

// age lets the consumers finish and rolls the log. All that was sent may expire from then on, unless it is archived.
func (w *world) age(master *machine) {
	for _, c := range w.workloads {
		c.master = master
	}
	if w.limited {
		w.setLimits(master, "1000000")
	}
	w.drain(master)
	if w.orderly.finish(); w.orderByKey {
		w.keyed.finish(master)
	}
	if w.broadcast {
		w.audience.audit(master)
	}
	w.finishOptional(master)
	w.agedTo = w.rollLog(master)
	w.auditQueues(master)              // for the repeats that have arrived meanwhile
	w.sent, w.producer.last = nil, nil // no producer repeats a send after the retention of the log
	for at := range w.slots {
		w.mayExpire[at] = !w.has(tiered)
	}
	for name := range w.administrator.stored {
		if !w.has(tiered) && w.administrator.attributesOf(name) == "" {
			w.administrator.stored[name] = nil
		}
	}
}

// expireSome has some brokers delete their aged files at the next occasion, which faults may hit.
func (w *world) expireSome() {
	for _, m := range w.brokers {
		if w.rnd.IntN(3) > 0 {
			m.backdate(w.agedTo)
		}
	}
}

// limitLog lets commitLogMaxBytes take the aged files for a while.
func (w *world) limitLog() {
	for _, limit := range []int{3 * logFileBytes, 0} {
		for _, m := range w.brokers {
			req := request(codec.ReqUpdateBrokerConfig, nil, nil)
			req.Body = fmt.Append(nil, "commitLogMaxBytes=", limit)
			w.must(m, req)
		}
		w.pass(1100 * time.Millisecond)
	}
}

// longAbsence keeps a broker away until the others have deleted all that it has. The master fails after its return.
func (w *world) longAbsence() {
	away := w.victim()
	if w.has(majority) && w.rnd.IntN(3) == 0 {
		away.wipe()
	} else {
		pick(w.rnd, away.stop, away.kill)()
	}
	w.expectService()
	w.pass(w.upTo(4 * time.Second))
	w.stopClients()
	w.age(w.awaitService())
	w.awaitExpiry(w.agedTo, w.producer.serveChecks)
	w.forgetful = append(w.forgetful, away)
	w.startClients()
	away.start()
	if w.rnd.IntN(2) == 0 {
		w.mixedFaults()
		return
	}
	w.awaitCopied("the returned broker is ready", func() bool { return away.process.ready() == nil })
	w.awaitMaster().kill()
	master := w.expectService()
	w.stopClients()
	w.archivist.audit(master)
}

// makeMaster hands the role over to a member of a healthy group.
func (r *rig) makeMaster(m *machine) {
	if master := r.awaitSync(); master != m {
		r.note("%v hands over to %v", master, m)
		r.must(master, request(codec.ReqHandover,
			&codec.HandoverRequestHeader{To: r.epochs(m).BrokerID, WaitMillis: 3000}, nil))
	}
	if master := r.awaitSync(); master != m {
		r.fatalf("wrong master: %v in place of %v", master, m)
	}
}
