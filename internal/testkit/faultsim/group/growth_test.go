package group

import (
	"fmt"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

const growingTopic, maxGrownQueues = "Growing", 12

// The groups that read the first queue of growingTopic, and then stop. Without an offset, they start at the end.
const stoppedPulls, stoppedPops, stoppedBroadcasts = "stopped-pulls", "stopped-pops", "stopped-broadcasts"

// grower adds queues to a topic whose consumers are stopped, and sends to them. The topic outlasts the log.
type grower struct {
	*rig
	*session
	queues int
	sent   map[slot]string // those that were acknowledged
}

// newGrower has its own random numbers, so a seed's other choices do not depend on it.
func newGrower(r *rig, master *machine) *grower {
	g := &grower{rig: r, session: r.newSeededSession(r.clients, "grower", r.credentials(), r.seed), queues: 1,
		sent: map[slot]string{}}
	r.must(master, putTopicWith(growingTopic, 1, longReserve))
	for _, group := range []string{stoppedPulls, stoppedPops} {
		r.must(master, putGroup(group, 16))
		r.must(master, commit(group, slot{topic: growingTopic}))
	}
	r.must(master, putGroup(stoppedBroadcasts, 16))
	s := g.startBroadcaster(master)
	g.pullFromEnd(s, master, stoppedBroadcasts, 0)
	s.client.Drop(master.addr())
	return g
}

// step also sends to a queue whose creation has got no answer, since routes may show it.
func (g *grower) step() {
	switch n := g.session.rnd.IntN(8); {
	case n == 0 && g.queues < maxGrownQueues:
		g.queues++
		g.call(putTopicWith(growingTopic, g.queues, longReserve), fmt.Sprint("grow to ", g.queues))
	case n < 4 && g.queues > 1:
		g.send()
	}
}

func (g *grower) send() {
	m := g.newMessage(plain, growingTopic, int32(g.queues-1))
	if answer := g.call(m.request(), "send "+m.body); succeeded(answer) {
		h, _ := stored(answer)
		g.sent[slot{growingTopic, h.QueueID, h.QueueOffset}] = m.body
	}
}

// startBroadcaster starts a push consumer that has an offset in the first queue only.
func (g *grower) startBroadcaster(master *machine) *session {
	s := g.newSeededSession(g.observerMachine, "returning", g.credentials(), 0)
	s.report = reportOf(growingTopic, 0)
	s.callAt(master, pushHeartbeat(s.name, stoppedBroadcasts, body.Broadcasting, growingTopic))
	return s
}

const subVersion = 1

func subscribe(topic string) []*body.SubscriptionData {
	all := sure(body.NewSubscription(topic, "*", "TAG"))
	all.SubVersion = subVersion
	return []*body.SubscriptionData{all}
}

// reportOf describes a push consumer that starts now, and has an offset in a topic's first queue unless that is -1.
func reportOf(topic string, stored int64) func() *body.ConsumerRunningInfo {
	info := &body.ConsumerRunningInfo{SubscriptionSet: subscribe(topic),
		MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{{Topic: topic, BrokerName: brokerName}: {CommitOffset: stored}},
		Properties: map[string]string{body.RunningConsumeType: string(body.ConsumePassively),
			body.RunningConsumerStartTimestamp: fmt.Sprint(time.Now().UnixMilli())}}
	return func() *body.ConsumerRunningInfo { return info }
}

func pushHeartbeat(clientID, group string, model body.MessageModel, topic string) *codec.Command {
	return request(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: clientID, ConsumerDataSet: []*body.ConsumerData{
		{GroupName: group, MessageModel: model, ConsumeType: body.ConsumePassively, ConsumeFromWhere: body.FromLastOffset,
			SubscriptionDataSet: subscribe(topic)}}})
}

// longPoll is the pull of a running consumer, except that it hardly waits.
func longPoll(group string, from slot) *codec.Command {
	req := codec.NewRequest(codec.ReqPullMessage)
	(&codec.PullMessageHeader{ConsumerGroup: []byte(group), Topic: []byte(from.topic), QueueID: from.queueID,
		QueueOffset: from.offset, MaxMsgNums: 32, SysFlag: codec.PullFlagSuspend, SuspendTimeoutMillis: 1}).Encode(req)
	return req
}

func offsetIn(answer *codec.Command) (at codec.QueueOffset) {
	sure(fmt.Sscan(answer.Get("offset"), &at))
	return at
}

// pullFromEnd reads a queue from where the broker leads a first pull at its end.
func (g *grower) pullFromEnd(s *session, master *machine, group string, id int32) []delivery {
	at := offsetIn(s.callAt(master, request(codec.ReqGetMaxOffset,
		&codec.GetMaxOffsetRequestHeader{Topic: growingTopic, QueueID: id}, nil)))
	req := longPoll(group, slot{growingTopic, id, at})
	if answer := g.pullListed(s, master, req); answer != nil && answer.Code == codec.RespPullRetryImmediately {
		at = skipsTo(answer)
	}
	return g.readQueue(master, stoppedPulls, slot{growingTopic, id, at})
}

// finish starts the consumers again. Each must get all that was sent.
func (g *grower) finish(master *machine) {
	g.must(master, putTopicWith(growingTopic, g.queues, longReserve)) // a late request may have set an earlier count
	got, returning := map[string][]delivery{}, g.startBroadcaster(master)
	for id := int32(1); id < int32(g.queues); id++ {
		got[stoppedBroadcasts] = append(got[stoppedBroadcasts], g.pullFromEnd(returning, master, stoppedBroadcasts, id)...)
		if answer := g.observer.callAt(master, request(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{
			ConsumerGroup: stoppedPulls, Topic: growingTopic, QueueID: id}, nil)); succeeded(answer) {
			from := slot{growingTopic, id, offsetIn(answer)}
			got[stoppedPulls] = append(got[stoppedPulls], g.readQueue(master, stoppedPulls, from)...)
		}
	}
	got[stoppedPops] = g.popAll(master)
	for _, group := range []string{stoppedPulls, stoppedPops, stoppedBroadcasts} {
		arrived := map[slot]string{}
		for _, d := range got[group] {
			arrived[d.at] = d.body
		}
		for at, text := range g.sent {
			if arrived[at] != text {
				g.failf("message skipped: %s has not got %s at %v", group, text, at)
				break
			}
		}
	}
}

func (g *grower) popAll(master *machine) (all []delivery) {
	p := popper{group: stoppedPops, topic: growingTopic, invisible: 3 * time.Second}
	for {
		got := g.deliveries(g.observer.callAt(master,
			p.pop(32, func(h *codec.PopMessageRequestHeader) { h.InitMode = codec.ConsumeInitModeMax })))
		if len(got) == 0 {
			return all
		}
		for _, d := range got {
			g.must(master, p.ack(d.receipt))
		}
		all = append(all, got...)
	}
}

func TestStoppedConsumersBeginAnAddedQueueInTheArchive(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{"local": "", "tiered": tiered} {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush+guarded+expiring+settings, func(r *rig, master *machine) {
				g := newGrower(r, master)
				g.queues++
				r.must(master, putTopicWith(growingTopic, g.queues, longReserve))
				for range 3 {
					g.send()
				}
				r.expireLog(master)
				g.finish(r.failOver(master))
			})
		})
	}
}
