package static

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"skylark/broker/internal/msgprop"
	"skylark/broker/internal/refusal"
	"skylark/broker/statictopic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/store"
)

// Delayed messages and transactions that were open during a move arrive in the retired queue, which consumers may have
// left for good. Java loses them. Here the former leader consumes that queue as lateGroup, and sends them on.
const (
	lateGroup = codec.SystemGroupPrefix + "STATIC_TOPIC"
	// maxLateReads bounds the reads of one queue in a round, of up to lateBatch messages each.
	maxLateReads, lateBatch = 64, 32
	// maxSealWait bounds the wait for stored messages to become consumable, which is checked every sealPoll.
	maxSealWait, sealPoll = 2 * time.Second, 2 * time.Millisecond
)

// Seal notes where the retired queues of a topic end. It is called before mqadmin lets consumers go beyond them.
// mqadmin places the next segment by MaxOffset, so Seal fails unless that counts all messages stored so far.
func (svc *Service) Seal(topic string) error {
	m := svc.o.Statics.Lookup([]byte(topic))
	if m == nil {
		return nil
	}
	deadline, poll := svc.o.Clock.Now().Add(maxSealWait), svc.o.Clock.NewTicker(sealPoll)
	defer poll.Stop()
	svc.sealing.Lock() // before the wait, or sealNow would take the awaited messages for late ones
	defer svc.sealing.Unlock()
	for id, logicalID := range m.Retired {
		for end := svc.o.Store.NextOffset(topic, id); svc.o.Store.MaxOffset(topic, id) < end; <-poll.C() {
			if svc.o.Clock.Now().After(deadline) {
				return refusal.Newf(codec.RespSystemBusy, "queue %d of %s takes no more sends here, but some of its "+
					"messages still wait for the disk or for replicas", logicalID, topic)
			}
		}
	}
	return svc.sealLocked(topic, m)
}

// sealNow does not wait, because consumers may have left already. What becomes consumable afterwards is sent on.
func (svc *Service) sealNow(topic string, m *statictopic.Mapping) error {
	svc.sealing.Lock()
	defer svc.sealing.Unlock()
	return svc.sealLocked(topic, m)
}

func (svc *Service) sealLocked(topic string, m *statictopic.Mapping) (err error) {
	changed := false
	for id := range m.Retired {
		if _, sealed := svc.o.Offsets.Query(lateGroup, topic, id); !sealed {
			changed, err = true, errors.Join(err, svc.passed(topic, id, svc.o.Store.MaxOffset(topic, id)))
		}
	}
	if !changed {
		return nil
	}
	return errors.Join(err, svc.o.Offsets.Save())
}

// CheckSealed fails while this replica lacks messages of a retired queue, or hides them until they are confirmed again.
// Readers would take the queue's MaxOffset for its end, and go on to the next segment. It must precede the read.
func (svc *Service) CheckSealed(topic string, id int32) error {
	seal, sealed := svc.o.Offsets.Query(lateGroup, topic, id)
	if sealed && !svc.o.Self.IsSlave() { // what a master lacks is lost
		seal = min(seal, svc.o.Store.NextOffset(topic, id))
	}
	if sealed && svc.o.Store.MaxOffset(topic, id) < seal {
		return refusal.Newf(codec.RespServiceNotAvailable, "queue %d of %s has messages that still wait for replicas", id, topic)
	}
	return nil
}

func (svc *Service) passed(topic string, id int32, next codec.QueueOffset) error {
	return svc.o.Offsets.Commit(netip.AddrPort{}, lateGroup, topic, id, next)
}

// leader returns the broker that leads a logical queue, as clients see it.
func (svc *Service) leader(topic string, id int32) (string, error) {
	route, err := svc.route(topic)
	if err != nil {
		return "", err
	}
	var newest *body.TopicQueueMappingInfo
	for _, info := range route.TopicQueueMappingByBroker {
		if _, leads := info.CurrIDMap[id]; leads && (newest == nil || info.Epoch > newest.Epoch) {
			newest = info
		}
	}
	if newest == nil {
		return "", fmt.Errorf("queue %d has no leader", id)
	}
	return newest.BrokerName, nil
}

// forwardLate sends what has arrived in a retired queue since its seal to the logical queue.
func (svc *Service) forwardLate(topic string, retired, logicalID int32) error {
	for range maxLateReads {
		at, sealed := svc.o.Offsets.Query(lateGroup, topic, retired)
		if !sealed || at >= svc.o.Store.MaxOffset(topic, retired) {
			return nil
		}
		var res store.GetResult
		svc.o.Store.Get(&store.GetRequest{Topic: topic, QueueID: retired, Offset: at, MaxMsgs: lateBatch, AllowCold: true,
			Verify: true}, &res)
		if res.Status == store.GetUnavailable {
			return res.Err
		}
		records, err := res.Messages.TryAppendTo(nil)
		if res.Messages.Release(); err != nil {
			return err
		}
		err = client.EachRecord(records, func(rec *codec.Record) error {
			if err := svc.resend(rec, logicalID); err != nil {
				return err
			}
			for _, group := range svc.o.Offsets.GroupsOf(topic) { // those that have finished the queue get only the copy
				if at, ok := svc.o.Offsets.Query(group, topic, retired); ok && at == rec.QueueOffset {
					_ = svc.o.Offsets.Commit(netip.AddrPort{}, group, topic, retired, at+1) // it has its entry
				}
			}
			return svc.passed(topic, retired, rec.QueueOffset+1)
		})
		if err == nil {
			err = svc.passed(topic, retired, max(at, res.NextOffset))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (svc *Service) resend(rec *codec.Record, logicalID int32) error {
	leader, err := svc.leader(string(rec.Topic), logicalID)
	if err != nil {
		return err
	}
	from := svc.o.Self.Queue(string(rec.Topic), rec.QueueID)
	if at, ok := svc.copies.Load(from); ok && svc.showsCopy(leader, logicalID, at.(codec.QueueOffset), rec) {
		svc.copies.Delete(from)
		return nil
	}
	props := codec.RemoveProperty(nil, rec.Properties, msgprop.Delays...)
	props = codec.RemoveProperty(nil, props, codec.PropTransactionPrepared, codec.PropWaitStoreMsgOK)
	req := client.NewSend(&codec.SendMessageHeader{ProducerGroup: []byte(codec.InnerProducerGroup), Topic: rec.Topic,
		QueueID: logicalID, Flag: rec.Flag, BornTimestamp: rec.BornTimestamp, ReconsumeTimes: rec.ReconsumeTimes,
		SysFlag:    rec.SysFlag &^ (codec.SysFlagTransactionMask | codec.SysFlagBornHostV6 | codec.SysFlagStoreHostV6),
		Properties: codec.Field{Value: props}}, rec.Body)
	answer, err := svc.call(string(rec.Topic), leader, req)
	if err != nil {
		return err
	}
	// A failover can take a copy that has timed out. A master without a slave would only store another one at each attempt.
	if answer.Code == codec.RespSuccess || answer.Code == codec.RespSlaveNotAvailable {
		svc.copies.Delete(from)
		return nil
	} else if sent, err := client.ParseSend(answer); err == nil && sent.QueueOffset >= 0 {
		svc.copies.Store(from, sent.QueueOffset)
	}
	return client.Check(req, answer)
}

// showsCopy reports whether consumers can read a message at a logical offset, which means that it is confirmed by now.
func (svc *Service) showsCopy(leader string, logicalID int32, at codec.QueueOffset, of *codec.Record) bool {
	answer, err := svc.request(string(of.Topic), leader, protocol.NewPull(codec.PullMessageHeader{
		ConsumerGroup: []byte(codec.ToolsConsumerGroup), Topic: of.Topic, QueueID: logicalID, QueueOffset: at, MaxMsgNums: 1}))
	if err != nil {
		return false
	}
	rec, err := codec.ParseRecord(answer.Body, true)
	if err != nil {
		return false
	}
	id, _ := rec.Property(codec.PropUniqKey)
	want, _ := of.Property(codec.PropUniqKey)
	return bytes.Equal(id, want) && rec.BornTimestamp == of.BornTimestamp && bytes.Equal(rec.Body, of.Body)
}
