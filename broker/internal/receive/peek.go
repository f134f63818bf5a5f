package receive

import (
	"net/netip"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/store"
)

// Peek returns the records that a pop would return, without taking them, and the size of the backlog.
func (svc *Service) Peek(h *codec.PeekMessageRequestHeader, remote netip.AddrPort) (records []byte, rest int64, err error) {
	if h.MaxMsgNums < 1 || h.MaxMsgNums > maxPopMsgs {
		return nil, 0, refusal.Newf(codec.RespInvalidParameter, "maxMsgNums is %d, 1 to 32 are allowed", h.MaxMsgNums)
	}
	t, g, err := svc.resolve(h.Topic, h.ConsumerGroup, h.QueueID, remote)
	if err != nil {
		return nil, 0, err
	}
	k := &peek{svc: svc, group: g.Name, room: int(h.MaxMsgNums)}
	if h.QueueID >= 0 {
		k.queue(t.Name, h.QueueID)
	} else {
		k.topic(t.Name)
	}
	for _, name := range svc.engine.RetryTopics(t.Name, g.Name) {
		k.topic(name)
	}
	return k.body, k.rest, nil
}

// peek collects records from several queues.
type peek struct {
	svc   *Service
	group string
	room  int
	rest  int64
	body  []byte
	res   store.GetResult
}

func (k *peek) topic(name string) {
	for id := range k.svc.readableQueues(name) {
		k.queue(name, id)
	}
}

func (k *peek) queue(name string, queueID int32) {
	svc := k.svc
	at, _ := svc.engine.Position(name, k.group, queueID)
	k.rest += int64(max(svc.o.Store.MaxOffset(name, queueID)-at, 0))
	for range 2 { // once more where the queue begins, if it begins later
		if k.room == 0 {
			return
		}
		svc.o.Store.Get(&store.GetRequest{Topic: name, QueueID: queueID, Offset: at, MaxMsgs: k.room, AllowCold: true,
			MaxBytes: max(codec.MaxRecordsBytes-len(k.body), 1), Filter: svc.o.Retries.Extend(name, k.group, nil)}, &k.res)
		if len(k.body) > 0 && len(k.body)+k.res.Messages.Size() > codec.MaxRecordsBytes {
			k.res.Messages.Release()
			k.room = 0
			return
		}
		k.room -= k.res.Count
		k.body, _ = k.res.Messages.TryAppendTo(k.body) // what cannot be read is left out
		k.res.Messages.Release()
		svc.o.Stats.GroupGet(k.group, name).Count(queueID, k.res.Count, 0, 0)
		if k.res.Status != store.GetOffsetTooSmall && k.res.Status != store.GetOffsetOverflowBadly &&
			k.res.Status != store.GetNoMatchedMessage {
			return
		}
		at = k.res.NextOffset
	}
}
