package manage

import (
	"encoding/binary"

	"skylark/internal/tablelog"
	"skylark/store"
)

// SharedDeletions returns the deletions of topics as the replicas of a group share them: for each topic, the end of the log
// at its deletion as a uvarint. Each replica forgets a deletion with its own log files.
func (svc *Service) SharedDeletions() tablelog.Shared {
	return &tablelog.Small{Changed: &svc.deleted, All: svc.deletionEntries, Set: svc.applyDeletions}
}

// NoteDeletions is called after queues were deleted. It returns when the replicas have been told.
func (svc *Service) NoteDeletions() {
	svc.deleted.Raise()
	svc.o.Cluster.PushTopics(true)
}

func (svc *Service) deletionEntries() tablelog.Entries {
	e := tablelog.Entries{}
	for name, end := range svc.o.Store.Deletions() {
		e[name] = binary.AppendUvarint(nil, uint64(end))
	}
	return e
}

func (svc *Service) applyDeletions(changes tablelog.Entries) error {
	deletions := map[string]store.PhyOffset{}
	for name, value := range changes {
		if end, n := binary.Uvarint(value); n > 0 {
			deletions[name] = store.PhyOffset(end)
		}
	}
	_, err := svc.deleteBefore(deletions)
	return err
}
