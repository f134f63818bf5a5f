package manage

import (
	"encoding/binary"
	"errors"
	"strings"

	"skylark/internal/tablelog"
	"skylark/store"
)

// withdrawnPrefix begins the key of a deletion that has not reached the queues. No topic's name begins so.
const withdrawnPrefix = "/"

// horizonPrefix begins the key of a topic's horizon, which deletes a part of it.
const horizonPrefix = "//"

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
	for name := range svc.withdrawn.Range {
		e[withdrawnPrefix+name.(string)] = []byte{0}
	}
	for name, value := range svc.o.Horizons.Entries() {
		e[horizonPrefix+name] = value
	}
	return e
}

func (svc *Service) applyDeletions(changes tablelog.Entries) error {
	deletions, horizons := map[string]store.PhyOffset{}, tablelog.Entries{}
	for name, value := range changes {
		if topic, ok := strings.CutPrefix(name, horizonPrefix); ok {
			horizons[topic] = value
		} else if topic, ok := strings.CutPrefix(name, withdrawnPrefix); ok {
			svc.setWithdrawn([]string{topic}, value != nil)
		} else if end, n := binary.Uvarint(value); n > 0 {
			deletions[name] = store.PhyOffset(end)
		}
	}
	_, err := svc.deleteBefore(deletions)
	return errors.Join(err, svc.o.Horizons.Apply(horizons))
}

func (svc *Service) setWithdrawn(names []string, withdrawn bool) {
	for _, name := range names {
		if withdrawn {
			svc.withdrawn.Store(name, nil)
		} else {
			svc.withdrawn.Delete(name)
		}
	}
	svc.deleted.Raise()
}
