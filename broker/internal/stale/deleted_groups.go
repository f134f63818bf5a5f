package stale

import (
	"strings"
	"time"
)

// The subscriptions of members that stay connected while their group is deleted count from the deletion. Slaves have these
// members too, so the table keeps that time for the next master.
const (
	deletedGroupPrefix = broadcasters + "-deleted "
	// maxDeletedGroups bounds these entries. Beyond it, the oldest is forgotten, so its members may get old messages.
	maxDeletedGroups = 1 << 14
	// deletedGroupMillis is how long an entry lasts at least, since the members may be connected only to a slave for a while.
	deletedGroupMillis = int64(time.Hour / time.Millisecond)
)

// GroupDeletedAt returns the time in ms of NoteGroupDeleted, or 0. It does not wait.
func (t *Table) GroupDeletedAt(group string) int64 { return t.millisOf(deletedGroupPrefix + group) }

// NoteGroupDeleted records that a group with members is deleted at a time in ms.
func (t *Table) NoteGroupDeleted(group string, now int64) {
	t.setTime(deletedGroupPrefix+group, now, deletedGroupPrefix, maxDeletedGroups)
}

// ExpireDeletedGroups forgets the deletions that are old at a time in ms, if their groups have no members.
func (t *Table) ExpireDeletedGroups(now int64, hasMembers func(group string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, entry := range t.topics.All() {
		group, ok := strings.CutPrefix(name, deletedGroupPrefix)
		if ok && now-entry.Millis() > deletedGroupMillis && !hasMembers(group) {
			t.topics.Set(name, nil)
			t.changed(name)
		}
	}
}
