package newqueues

import (
	"maps"
	"slices"

	"skylark/broker/internal/stale"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/queuestart"
)

// OweBacklog records that a broadcasting consumer is owed the messages that its group has left while it was clustering, and
// reports whether there may be any. The caller saves the table.
func (svc *Service) OweBacklog(r insight.Reader) bool {
	t, offsets := svc.o.Topics.Get(r.Topic), svc.o.Offsets.Offsets(r.Group, r.Topic)
	earliest := int64(stale.Always) // a queue without an offset is younger than the others
	if len(offsets) == 0 && !svc.o.Stale.HadOffsets(r.Group, r.Topic) {
		earliest = svc.o.Stale.AwaitedSince(stale.Subscriber{Group: r.Group, Topic: r.Topic})
	}
	if t == nil || earliest == 0 || svc.o.Writable(r.Topic) != nil { // a mirror does not know who has broadcast at its source
		return false
	}
	reader := func(id int32) stale.Reader {
		return stale.Reader{Group: r.Group, ClientID: r.Client, Topic: r.Topic, QueueID: id}
	}
	if m := svc.o.Statics.Mappings()[r.Topic]; m != nil { // the group's offsets may be on other brokers
		var readers []stale.Reader
		for id := range m.Queues {
			readers = append(readers, reader(id))
		}
		if earliest == stale.Always {
			svc.o.Stale.AddBacklog(svc.o.Clock.Millis(), readers)
		} else {
			svc.o.Stale.AddIdle(earliest, slices.Values(readers))
		}
		return len(readers) > 0
	}
	st, owed := svc.o.Store, map[stale.Reader]int64{}
	for _, id := range Range(0, t.Config.ReadQueueNums) {
		if since, ok := queuestart.StoredFrom(st, r.Topic, id, max(offsets[id], st.MinOffset(r.Topic, id), 0)); ok {
			owed[reader(id)] = max(since, earliest, stale.Always+1) // drains ignore Always
		}
	}
	svc.o.Stale.AddIdleEach(maps.All(owed))
	return len(owed) > 0
}
