package consume

import (
	"time"
)

const protectInterval = 3 * time.Minute

// disableSlowGroups disables groups that read further back than consumerFallbehindThreshold, because they would evict the
// page cache of all others (Java BrokerController.protectBroker).
func (svc *Service) disableSlowGroups() {
	if !svc.o.Config.Broker().DisableConsumeIfConsumerReadSlowly {
		return
	}
	limit := svc.o.Config.Broker().ConsumerFallbehindThreshold
	for _, g := range svc.o.Groups.All() {
		if !g.Config.ConsumeEnable {
			continue
		}
		if topicName, queueID, behind := svc.behindBytes(g.Name); behind > limit {
			svc.o.Log.Error("group reads too far back, its consumption is switched off", "group", g.Name, "topic",
				topicName, "queueId", queueID, "behindBytes", behind, "consumerFallbehindThreshold", limit)
			if err := svc.o.Groups.Disable(g.Name); err != nil {
				svc.o.Log.Error("group not switched off", "group", g.Name, "error", err)
			}
		}
	}
}

// behindBytes returns the queue in which a group's next message is furthest from the end of the log, and that distance.
func (svc *Service) behindBytes(groupName string) (topicName string, queueID int32, behind int64) {
	end := svc.o.Store.MaxPhyOffset()
	for _, name := range svc.o.Offsets.PulledTopics(groupName) {
		t := svc.o.Topics.Get(name)
		if t == nil {
			continue
		}
		for id := range t.Config.ReadQueueNums {
			at, ok := svc.o.Offsets.QueryPull(groupName, name, id)
			if !ok {
				continue
			}
			e := svc.o.Store.QueueEntries(name, id, max(at, svc.o.Store.MinOffset(name, id)), 1)
			if len(e) > 0 && int64(end-e[0].PhyOffset) > behind {
				topicName, queueID, behind = name, id, int64(end-e[0].PhyOffset)
			}
		}
	}
	return topicName, queueID, behind
}
