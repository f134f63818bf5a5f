package newqueues

import (
	"skylark/broker/internal/stale"
	"skylark/internal/shared/insight"
)

// OweBacklog records that a broadcasting consumer is owed the messages that its group has left while it was clustering, and
// reports whether there are any. The caller saves the table.
func (svc *Service) OweBacklog(r insight.Reader) (owed bool) {
	offsets := svc.o.Offsets.Offsets(r.Group, r.Topic)
	if len(offsets) == 0 || svc.o.Writable(r.Topic) != nil { // a mirror does not know who has broadcast at its source
		return false
	}
	physical, logical := svc.ownQueues(r.Topic)
	if moved := svc.o.Statics.Mappings()[r.Topic]; moved != nil {
		physical, logical = nil, nil
		for id, q := range moved.ByHead {
			physical, logical = append(physical, id), append(logical, q.ID)
		}
	}
	svc.o.Stale.AddIdleEach(func(yield func(stale.Reader, int64) bool) {
		for i, id := range physical {
			at := max(offsets[id], svc.o.Store.MinOffset(r.Topic, id), 0) // a queue without an offset is younger than the others
			if at < svc.o.Store.MaxOffset(r.Topic, id) {
				owed = true
				since := max(svc.o.Store.StoreTimeOf(r.Topic, id, at), stale.Always+1) // drains do not wait for Always
				if !yield(stale.Reader{Group: r.Group, ClientID: r.Client, Topic: r.Topic, QueueID: logical[i]}, since) {
					return
				}
			}
		}
	})
	return owed
}
