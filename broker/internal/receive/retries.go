package receive

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"skylark/broker/internal/msgprop"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/store"
)

const (
	// moveRetriesInterval is how often the retries of groups that have changed their kind of consumer are looked for.
	moveRetriesInterval = 10 * time.Second
	// maxMoves bounds the reads for one group and topic in one round.
	maxMoves = 1024
	// absentRounds is how many rounds a push consumer has to show up, as after a restart. Its heartbeats are 30 s apart.
	absentRounds = 6
)

// moveRetries gives push consumers the retries that their group has left when it stopped popping, and the other way round.
// Lite pull consumers get theirs from the retry topics of POP.
func (svc *Service) moveRetries() {
	before := svc.withoutPush
	svc.withoutPush = map[string]int{}
	if svc.o.Self.IsSlave() {
		return
	}
	for _, g := range svc.o.Groups.All() {
		retry := codec.RetryTopic(g.Name)
		if svc.readableQueues(retry) == 0 {
			continue
		}
		members := svc.o.Consumers.Get(g.Name)
		if members != nil && members.Subscriptions()[retry] != nil {
			for topic := range members.Subscriptions() {
				if topic != retry && !svc.engine.PoppedLately(topic, g.Name) {
					svc.repeatMove(svc.engine.MoveRetries, topic, g.Name)
				}
			}
			continue
		}
		read := svc.o.Consumers.PoppedTopics(g.Name) // lite pulls and those of the retry topic count too
		if len(read) > 0 && !slices.Contains(read, retry) && (members == nil || !members.Broadcasting()) {
			if svc.withoutPush[g.Name] = before[g.Name] + 1; before[g.Name] >= absentRounds {
				svc.repeatMove(svc.moveToPops, retry, g.Name)
			}
		}
	}
}

// repeatMove calls move while it reports more, up to maxMoves times.
func (svc *Service) repeatMove(move func(topic, group string) (more bool, err error), topic, group string) {
	for range maxMoves {
		more, err := move(topic, group)
		if err != nil {
			svc.o.Log.Warn("retries not moved to the present consumers", "topic", topic, "group", group, "error", err)
		}
		if err != nil || !more {
			return
		}
	}
}

// moveToPops moves some messages out of the retry topic of push consumers, and reports whether more may be left.
func (svc *Service) moveToPops(retry, group string) (more bool, err error) {
	for _, id := range svc.o.Store.Queues(retry) {
		from, _ := svc.engine.Position(retry, group, id)
		if from = max(from, svc.o.Store.MinOffset(retry, id)); from >= svc.o.Store.MaxOffset(retry, id) {
			continue
		}
		q := pop.GroupQueue{Topic: retry, Group: group, QueueID: id}
		next, err := svc.engine.EachRetry(q, from, maxPopMsgs, func(rec *codec.Record) error {
			err := svc.copyForPops(rec, group)
			if err == nil {
				svc.engine.FinishRetries(q, rec.QueueOffset+1)
			}
			return err
		})
		if err != nil {
			return false, err
		}
		svc.engine.FinishRetries(q, next)
		more = more || next > from
	}
	return more, nil
}

// copyForPops stores the retry of a push consumer as one of POP, or as a dead letter if no pop here can get it.
func (svc *Service) copyForPops(rec *codec.Record, group string) error {
	origin, _ := rec.Property(codec.PropRetryTopic)
	m, topic := rec.Message(), string(origin)
	m.Topic, m.QueueID, m.PreparedTransactionOffset = svc.engine.RetryTopics(topic, group)[0], 0, 0
	m.Properties = codec.RemoveProperty(nil, rec.Properties, codec.PropDelayTimeLevel, msgprop.OriginGroup)
	named, fits := msgprop.Fit(codec.AppendProperty(codec.RemoveProperty(nil, m.Properties, codec.PropRetryTopic),
		msgprop.OriginGroup, group))
	if !fits || svc.readableQueues(topic) == 0 || len(m.Topic) > codec.MaxRetryTopicLength {
		m.Topic = codec.DLQTopic(group)
	} else {
		m.Properties, m.BornHost = named, svc.o.Self.StoreHost()
		defer svc.engine.FinishRetries(pop.GroupQueue{Topic: m.Topic, Group: group}, 0) // gives the group an offset there
	}
	if err := svc.createRetryTopic(m.Topic); err != nil {
		return err
	}
	m.StoreHost = svc.o.Self.StoreHost()
	put, alive := svc.o.Delivery.Forward(m, cmp.Or(topic, string(rec.Topic)), rec.PhyOffset)
	if alive && put.Status != store.PutOK {
		return fmt.Errorf("%v: %w", put.Status, refusal.Put(&put))
	} else if alive {
		svc.countStored(m, &put)
	}
	return nil
}
