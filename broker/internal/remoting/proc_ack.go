package remoting

import (
	"cmp"

	"skylark/broker/group"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/receive"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// ackProcessor serves ACK_MESSAGE (200051), BATCH_ACK_MESSAGE (200151), CHANGE_MESSAGE_INVISIBLETIME (200053). In Java:
// AckMessageProcessor and ChangeInvisibleTimeProcessor.
type ackProcessor struct {
	receive *receive.Service
	durable *durable.Waiter
	topics  *topic.Manager // to intern names
	groups  *group.Manager
}

func (p *ackProcessor) parse(r *rpc.Request, h *codec.AckMessageRequestHeader) bool {
	return p.decodeAck(r.Cmd, h) || parseHeader(r, h)
}

func (p *ackProcessor) ack(r *rpc.Request, h *codec.AckMessageRequestHeader) response {
	item, err := p.receive.CheckAck(h, r.Conn().RemoteAddr())
	if err != nil {
		return result(err)
	}
	t := r.Turn()
	at, ok := t.State.(*ackTurn)
	if !ok {
		at = &ackTurn{p: p}
		t.State = at
		t.AddFinisher(at)
	}
	at.items, at.answers = append(at.items, item), append(at.answers, r.Defer())
	return deferred
}

func parseBatchAck(r *rpc.Request, q *body.BatchAckMessageRequestBody) bool {
	return len(r.Cmd.Body) == 0 || parseBody(r, q)
}

func (p *ackProcessor) batch(r *rpc.Request, q *body.BatchAckMessageRequestBody) response {
	flushAcks(r.Turn())
	end, err := p.receive.AckBatch(q)
	return whenConfirmed(r, p.durable, end, result(err))
}

func (p *ackProcessor) changeInvisible(r *rpc.Request, h *codec.ChangeInvisibleTimeRequestHeader) response {
	flushAcks(r.Turn())
	receipt, end, err := p.receive.ChangeInvisible(h, r.Conn().RemoteAddr())
	return whenConfirmed(r, p.durable, end, headerResult(receipt, err))
}

// ackTurn collects the acks of one turn, so that those of one check point share a record. Each gets its own response.
type ackTurn struct {
	p       *ackProcessor
	items   []pop.AckItem
	answers []rpc.Deferred
}

// flushAcks stores the collected acks, because the next request may concern the same messages.
func flushAcks(t *rpc.Turn) {
	if at, ok := t.State.(*ackTurn); ok {
		at.FinishTurn(t)
	}
}

// FinishTurn implements rpc.Finisher.
func (at *ackTurn) FinishTurn(t *rpc.Turn) {
	if len(at.items) == 0 {
		return
	}
	p, c, items, answers := at.p, t.Conn(), at.items, at.answers
	at.items, at.answers = nil, nil
	end := p.receive.Ack(items)
	if !p.durable.Confirms(end) {
		writeAcks(t.Out(), items, answers, nil)
		return
	}
	p.durable.Confirm(end, func(err error) {
		out := outboxes.Get().(*reactor.Outbox)
		defer outboxes.Put(out)
		writeAcks(out, items, answers, err)
		_ = c.SendOutbox(out) // a closed connection needs no response
	})
}

// writeAcks encodes the responses. unconfirmed is the outcome of the wait.
func writeAcks(out *reactor.Outbox, items []pop.AckItem, answers []rpc.Deferred, unconfirmed error) {
	for i := range answers {
		d := &answers[i]
		if d.Oneway {
			continue
		}
		resp := result(cmp.Or(items[i].Err, unconfirmed))
		d.Answered(resp.code)
		if d.Worded {
			out.SetBuffer(resp.toDeferred(d).AppendTo(out.Buffer()))
		} else { // without an allocation
			out.SetBuffer(d.Response(resp.code, resp.remark).AppendTo(out.Buffer()))
		}
	}
}

// decodeAck is a fast path without reflection for the header that clients send. It returns false for any other form.
func (p *ackProcessor) decodeAck(cmd *codec.Command, h *codec.AckMessageRequestHeader) bool {
	const all = 1<<5 - 1
	seen := 0
	for i := range cmd.Fields {
		f := &cmd.Fields[i]
		if f.Escaped {
			return false
		}
		n, ok := int64(0), true
		switch string(f.Key) {
		case "consumerGroup":
			if g := p.groups.Lookup(f.Value); g != nil {
				h.ConsumerGroup = g.Name
			} else {
				h.ConsumerGroup = string(f.Value)
			}
			seen |= 1
		case "topic":
			if t := p.topics.Lookup(f.Value); t != nil {
				h.Topic = t.Name
			} else {
				h.Topic = string(f.Value)
			}
			seen |= 2
		case "queueId":
			n, ok = smallNumber(f.Value)
			h.QueueID = int32(n)
			ok = ok && int64(h.QueueID) == n
			seen |= 4
		case "liteTopic":
			h.LiteTopic = string(f.Value)
		case "extraInfo":
			h.ExtraInfo = string(f.Value)
			seen |= 8
		case "offset":
			n, ok = smallNumber(f.Value)
			h.Offset = codec.QueueOffset(n)
			seen |= 16
		}
		if !ok {
			return false
		}
	}
	return seen == all
}

// smallNumber reads up to 18 digits.
func smallNumber(b []byte) (n int64, ok bool) {
	for _, c := range b {
		if c-'0' > 9 {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, len(b) > 0 && len(b) <= 18
}
