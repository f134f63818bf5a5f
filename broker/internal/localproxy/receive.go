package localproxy

import (
	"cmp"
	"context"

	"skylark/broker/internal/receive"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
)

// Pop implements backend.Messages.
func (b *Backend) Pop(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader, buf []byte) (
	popped backend.Popped, err error) {
	if moving, err := b.admit(c, broker, codec.ReqPopMessage, h); moving {
		return b.gated.Pop(ctx, c, broker, h, buf)
	} else if err != nil {
		return popped, err
	}
	p := &peer{id: nextPeerID(), remote: c.Remote, account: c.Account}
	err = b.o.Receive.AwaitPop(ctx, h, p, access.CallerOf(c.Principal), func(res receive.Result) {
		out := &popped.Header
		out.PopTime, out.InvisibleTime, out.ReviveQID = res.PopTime, h.InvisibleTime, res.ReviveQID
		out.StartOffsetInfo, out.MsgOffsetInfo, out.OrderCountInfo = res.Info()
		popped.Records = append(buf[:0], res.Body...)
	})
	return popped, err
}

// Ack implements backend.Messages.
func (b *Backend) Ack(ctx context.Context, c *backend.Call, broker string, acks []codec.AckMessageRequestHeader,
	errs []error) {
	items := make([]pop.AckItem, 0, len(acks))
	for i := range acks {
		moving, refused := b.admit(c, broker, codec.ReqAckMessage, &acks[i])
		if moving {
			b.gated.Ack(ctx, c, broker, acks, errs)
			return
		}
		if errs[i] = refused; refused != nil {
			continue
		}
		item, err := b.o.Receive.CheckAck(&acks[i], c.Remote)
		if errs[i] = err; err == nil {
			items = append(items, item)
		}
	}
	if len(items) == 0 {
		return
	}
	notStored := b.storeAcks(items)
	for i := range errs {
		if errs[i] == nil {
			errs[i], items = cmp.Or(items[0].Err, notStored), items[1:]
		}
	}
}

// ChangeInvisible implements backend.Messages.
func (b *Backend) ChangeInvisible(ctx context.Context, c *backend.Call, broker string,
	h *codec.ChangeInvisibleTimeRequestHeader) (*codec.ChangeInvisibleTimeResponseHeader, error) {
	if moving, err := b.admit(c, broker, codec.ReqChangeMessageInvisibleTime, h); moving {
		return b.gated.ChangeInvisible(ctx, c, broker, h)
	} else if err != nil {
		return nil, err
	}
	receipt, end, err := b.o.Receive.ChangeInvisible(h, c.Remote)
	return receipt, b.awaitStored(end, err)
}

// SendBack implements backend.Messages.
func (b *Backend) SendBack(ctx context.Context, c *backend.Call, broker string,
	h *codec.ConsumerSendMsgBackRequestHeader) error {
	if moving, err := b.admit(c, broker, codec.ReqConsumerSendMsgBack, h); moving {
		return b.gated.SendBack(ctx, c, broker, h)
	} else if err != nil {
		return err
	}
	return b.awaitStored(b.o.Consume.SendBack(h, ""))
}

// SubscribeLite implements backend.Messages.
func (b *Backend) SubscribeLite(ctx context.Context, c *backend.Call, broker string, change *body.LiteSubscription) error {
	if moving, err := b.admit(c, broker, codec.ReqLiteSubscriptionCtl, change); moving {
		return b.gated.SubscribeLite(ctx, c, broker, change)
	} else if err != nil {
		return err
	}
	if err := b.o.Admit.Progress(); err != nil {
		return err
	}
	return b.awaitStored(0, b.o.Receive.Lite().Subscribe(change, nil))
}
