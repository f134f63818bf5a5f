package faultsim

import (
	"testing/synctest"
	"time"

	"skylark/codec"
)

const (
	retentionMillis = 3600_000
	// slackMillis covers the time between two looks at the clock, the ledger's or the broker's.
	slackMillis = 120_000
)

func (w *world) topicAttributes() string {
	own := map[archiveKind]string{compacted: "+cleanup.policy=COMPACTION", retained: "+reserve.time=2000"}[w.archive]
	if !w.shortRetention {
		return own
	}
	if own != "" {
		own += ","
	}
	return own + "+reserve.time=1"
}

// stayDown kills the broker for over half of the retention. A step of the clock under a running one makes nothing older.
func (w *world) stayDown() {
	w.note("down for 35 minutes")
	synctest.Wait()
	fs := w.fs.KillClone()
	w.clock.Step(35 * time.Minute)
	w.stepped = true
	w.restartOn(fs)
}

// observeClock gives up the messages that may have outlived a short retention.
func (w *world) observeClock() {
	now := w.clock.Millis()
	w.latestWall, w.lowestWall = max(w.latestWall, now), min(w.lowestWall, now)
	for _, m := range w.messages {
		m.storedFrom = min(m.storedFrom, now)
		m.mayBePurged = m.mayBePurged || w.shortRetention && now+slackMillis > m.storedFrom+retentionMillis
	}
}

// outlived tells whether a record was too old at any time that the clock has shown to this run of the broker.
func (w *world) outlived(m *message, rec *codec.Record) bool {
	stored := max(rec.StoreTimestamp, w.purgedAt) // after a step back, a message ages from the purge before it
	if m.kind == "plain" {                        // rec may be a retry
		stored = min(stored, m.storedBy)
	}
	return w.shortRetention && stored+retentionMillis+slackMillis < w.lowestWall
}
