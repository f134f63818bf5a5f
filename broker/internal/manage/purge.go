package manage

import (
	"slices"
	"time"

	"skylark/broker/internal/lite"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
)

func (svc *Service) purgeable(name string, before int64) (*topic.Topic, error) {
	switch t := svc.o.Topics.Get(name); {
	case svc.o.Topics.IsSystem(name):
		return nil, refusal.Newf(codec.RespInvalidParameter, "topic %s belongs to the broker", name)
	case t == nil:
		return nil, refusal.Newf(codec.RespTopicNotExist, "topic[%s] not exist", name)
	case t.Light:
		return nil, refusal.Newf(codec.RespInvalidParameter, "%s is a light queue; purge its messages' topic, or delete it", name)
	case before < 0:
		return nil, refusal.Newf(codec.RespInvalidParameter, "before is %d; want milliseconds since 1970", before)
	default:
		return t, nil
	}
}

// PurgeTopic drops the messages of a topic that were stored before a time. Its offsets go on.
func (svc *Service) PurgeTopic(h *insight.PurgeHeader) error {
	t, err := svc.purgeable(h.Topic, h.Before)
	if err != nil {
		return err
	}
	if svc.o.Self.IsSlave() {
		return refusal.New(codec.RespNoPermission, "a slave cannot purge a topic; ask its master")
	}
	before, all := svc.o.Horizons.Limit(h.Before), h.All
	if h.Before == insight.Everything {
		all = insight.Everything
	}
	if err := svc.o.Horizons.Purge(t.Name, before, all, svc.o.Cluster.Commit); err != nil {
		return err
	}
	svc.o.Log.Info("topic purged", "topic", t.Name, "before", time.UnixMilli(before))
	return nil
}

// PreviewLoss counts the messages that a purge or a new reserve.time would drop. It may wait for tiered storage.
func (svc *Service) PreviewLoss(h *insight.LossHeader) (*insight.Loss, error) {
	t, err := svc.purgeable(h.Topic, h.Before)
	if err != nil {
		return nil, err
	}
	loss := &insight.Loss{Before: svc.o.Horizons.Limit(h.Before), Unread: map[string]int64{}}
	if h.ReserveHours != nil {
		loss.Before, loss.Shorter = svc.o.Horizons.Preview(t, max(*h.ReserveHours, 0))
	} else if h.Before == insight.Everything {
		// Later messages can have the store time of the last one, for long if the clock was set back.
		loss.Before = max(svc.o.Store.LastStoreTime(), svc.o.Clock.Millis())
		loss.All = svc.o.Horizons.LogEnd()
	}
	if loss.Before == 0 || h.ReserveHours != nil && !loss.Shorter && loss.Before <= svc.o.Store.Horizon(t.Name).Before {
		return loss, nil
	}
	svc.o.Horizons.AwaitQueues(svc.o.Horizons.LogEnd())
	_, unfinished := svc.o.Pop.Unfinished()
	for _, name := range append(lite.Queues(svc.o.Store, t.Name), t.Name) {
		groups := svc.GroupsOf(name)
		if name == t.Name {
			groups = slices.DeleteFunc(groups, func(g string) bool { return !slices.Contains(svc.consumedTopics(g), name) })
		}
		for _, id := range svc.o.Store.Queues(name) {
			first, end := svc.o.Store.MinOffset(name, id), svc.o.Store.NextOffset(name, id)
			if loss.All == 0 {
				if end, err = svc.o.Store.SearchByTime(name, id, loss.Before, store.BoundaryLower); err != nil {
					return nil, err
				}
			}
			if name == t.Name {
				loss.Messages += int64(max(end-first, 0))
			}
			for _, g := range groups {
				if n := unfinished(pop.GroupQueue{Topic: name, Group: g, QueueID: id}, first, end); n > 0 {
					loss.Unread[g] += n
				}
			}
		}
	}
	return loss, nil
}

// EachHorizon is horizon.Service.Each.
func (svc *Service) EachHorizon(visit func(topic string, retention time.Duration, purgedBefore int64)) {
	svc.o.Horizons.Each(visit)
}
