package checkpoint

import (
	"fmt"
	"maps"
	"path"

	"skylark/codec"
	"skylark/internal/persist"
)

const (
	// DeletionsFile lists the topics that were deleted since complete marks were saved, which spares writing those again. It
	// has their format, and a line `amends <CRC-32 of their file>`; beside any other file it means nothing.
	DeletionsFile = "queueDeletions"
	// maxAmendments bounds it.
	maxAmendments = 1024
)

// SaveDeletion durably voids the marks of a topic and notes its deletion. A Save must not have seen the deletion: saves is
// what Saves returned before it. If done is false, the caller has to Save.
func (c *Queues) SaveDeletion(topic string, before codec.PhyOffset, saves uint64) (done bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.amendment.Deleted == nil || len(c.amendment.Deleted) >= maxAmendments || c.saves.Load() != saves {
		return false, nil
	}
	c.amendment.Deleted[topic] = max(before, c.amendment.Deleted[topic])
	return true, c.file(DeletionsFile).Write(c.amendment.encode(), persist.Main, persist.Backup)
}

// Saves counts the calls of Save that have ended.
func (c *Queues) Saves() uint64 { return c.saves.Load() }

// amend applies the file to the marks that were loaded.
func (c *Queues) amend(m *QueueMarks) (damaged, err error) {
	a, damaged, err := c.read(DeletionsFile)
	if a.Present && a.amends == m.sum {
		maps.Copy(m.Deleted, a.Deleted)
		m.void = a.Deleted
	}
	return damaged, err
}

// beginAmendment follows a Save.
func (c *Queues) beginAmendment(m *QueueMarks) error {
	for _, name := range []string{DeletionsFile, DeletionsFile + persist.Backup} {
		if _, err := c.fs.Stat(path.Join(c.dir, name)); err != nil {
			continue
		}
		if err := c.fs.Remove(path.Join(c.dir, name)); err != nil {
			return fmt.Errorf("store: %w", err)
		}
	}
	if m.Complete {
		c.amendment = QueueMarks{amends: m.sum, Deleted: map[string]codec.PhyOffset{}}
	}
	return nil
}
