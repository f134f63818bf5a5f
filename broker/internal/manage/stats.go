package manage

import (
	"fmt"
	"strconv"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/budget"
	"skylark/internal/shared/goruntime"
)

// ConsumeStats returns a group's progress in topics. If that list is empty, it covers topic, or else all topics with
// offsets, as far as the group still subscribes to them.
func (svc *Service) ConsumeStats(group, topic string, topics []string) *body.ConsumeStats {
	named := len(topics) > 0 // then the subscription does not matter
	if !named && topic != "" {
		topics = []string{topic}
	} else if !named {
		topics = svc.ConsumedTopics(group)
	}
	answer := &body.ConsumeStats{OffsetTable: map[body.MessageQueue]*body.OffsetWrapper{}}
	for _, name := range topics {
		t := svc.o.Topics.Get(name)
		if t == nil {
			continue
		}
		if !named && !svc.Subscribes(group, name) {
			continue
		}
		svc.AddProgress(answer, group, name, t.Config.ReadQueueNums)
		svc.markUnreached(answer, group, name)
	}
	return answer
}

// Statistic returns one counter by minute, hour and day.
func (svc *Service) Statistic(name, key string) (*body.BrokerStatsData, error) {
	v, ok := svc.o.Stats.View(name, key)
	if !ok {
		return nil, refusal.Newf(codec.RespSystemError, "The stats <%s> <%s> not exist", name, key)
	}
	return &v, nil
}

// RuntimeInfo returns the figures that mqadmin brokerStatus prints.
func (svc *Service) RuntimeInfo() map[string]string {
	info := svc.o.Store.RuntimeInfo()
	info["getTransferedTps"] = info["getTransferredTps"] // the spelling of mqadmin 4.9
	svc.o.Stats.RuntimeInfo(info)
	goruntime.Read().RuntimeInfo(info)
	info["brokerActive"] = "true"
	info["brokerName"] = svc.o.Config.Broker().BrokerName
	info["brokerVersionDesc"] = codec.VersionName(codec.AnnouncedVersion)
	info["brokerVersion"] = strconv.Itoa(codec.AnnouncedVersion)
	info["bootTimestamp"] = strconv.FormatInt(svc.o.Self.StartMillis, 10)
	info["runtime"] = runtimeText(svc.o.Clock.Millis() - svc.o.Self.StartMillis)
	info["startAcceptSendRequestTimeStamp"] = strconv.FormatInt(svc.o.Config.Broker().StartAcceptSendRequestTimeStamp, 10)
	info["waitingMessagesLost"] = strconv.FormatInt(svc.o.Store.WaitingMessagesLost(), 10)
	info["connectionBufferBytes"] = strconv.FormatInt(budget.Process.Used(), 10)
	info["connectionBufferEvictions"] = strconv.FormatInt(budget.Process.Evictions(), 10)
	svc.o.Delivery.RuntimeInfo(info)
	svc.o.Produce.RuntimeInfo(info)
	svc.o.Pop.RuntimeInfo(info)
	for _, report := range svc.o.Reporters {
		report(info)
	}
	return info
}

// runtimeText is Java's "[ D days, H hours, M minutes, S seconds ]".
func runtimeText(ms int64) string {
	s := ms / 1000
	return fmt.Sprintf("[ %d days, %d hours, %d minutes, %d seconds ]", s/86400, s/3600%24, s/60%60, s%60)
}

// markUnreached gives the offset -1 to the heads of moved queues that a group has not reached. mqadmin then looks at the
// segment before.
func (svc *Service) markUnreached(stats *body.ConsumeStats, group, topic string) {
	m := svc.o.Statics.Lookup([]byte(topic))
	if m == nil {
		return
	}
	for id, q := range m.ByHead {
		progress := stats.OffsetTable[svc.o.Self.Queue(topic, id)]
		if _, reached := svc.o.Offsets.Query(group, topic, id); progress != nil && !reached && q.Segments[0] != q.Head {
			progress.ConsumerOffset = -1
		}
	}
}
