// Package remote carries out the gRPC layer's requests as remoting requests to a broker.
package remote

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/backend"
)

// maxParallelAcks bounds the acks of one call that wait for the broker together.
const maxParallelAcks = 32

// Messages implements backend.Messages. It leaves all access checks to its caller and to the broker.
type Messages struct {
	// Invoke sends a request to the master of a broker name. The response is nil if the request is oneway.
	Invoke func(ctx context.Context, c *backend.Call, broker string, req *codec.Command) (*codec.Command, error)
}

// Check turns a response other than SUCCESS into a *backend.Error.
func Check(resp *codec.Command, err error) (*codec.Command, error) {
	if err != nil || resp == nil || resp.Code == codec.RespSuccess {
		return resp, err
	}
	return nil, &backend.Error{Code: resp.Code, Remark: cmp.Or(resp.Remark, codec.ResponseCodeName(resp.Code)),
		Cause: protocol.CauseOf(resp)}
}

// do invokes a request and decodes the response's header into result, unless that is nil.
func (m Messages) do(ctx context.Context, c *backend.Call, broker string, req *codec.Command, result any) error {
	resp, err := Check(m.Invoke(ctx, c, broker, req))
	if err != nil || result == nil {
		return err
	}
	return codec.DecodeHeader(resp, result)
}

// Send implements backend.Messages.
func (m Messages) Send(ctx context.Context, c *backend.Call, broker string, h *codec.SendMessageHeader, body []byte) (
	backend.Sent, error) {
	var result codec.SendMessageResponseHeader
	if err := m.do(ctx, c, broker, client.NewSend(h, body), &result); err != nil {
		return backend.Sent{}, err
	}
	first, _, _ := strings.Cut(result.MsgID, ",")
	_, at, err := codec.ParseOffsetMsgID(first)
	if err != nil {
		return backend.Sent{}, fmt.Errorf("response of broker %s: %w", broker, err)
	}
	return backend.Sent{QueueOffset: result.QueueOffset, PhyOffset: at, RecallHandle: result.RecallHandle}, nil
}

// Pop implements backend.Messages.
func (m Messages) Pop(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader, _ []byte) (
	popped backend.Popped, err error) {
	resp, err := m.Invoke(ctx, c, broker, popRequest(h))
	if err == nil && (resp.Code == codec.RespPollingTimeout || resp.Code == codec.RespPullNotFound) {
		return popped, nil
	}
	if resp, err = Check(resp, err); err != nil {
		return popped, err
	}
	if popped.Records = resp.Body; h.LiteClient != "" {
		resp.SetInt("restNum", 0) // which that response lacks
	}
	err = codec.DecodeHeader(resp, &popped.Header)
	return popped, err
}

// Ack implements backend.Messages. It avoids BATCH_ACK_MESSAGE, whose response does not tell which acks failed.
func (m Messages) Ack(ctx context.Context, c *backend.Call, broker string, acks []codec.AckMessageRequestHeader,
	errs []error) {
	work := func(first int) {
		for i := first; i < len(acks); i += maxParallelAcks {
			errs[i] = m.do(ctx, c, broker, protocol.NewRequest(codec.ReqAckMessage, &acks[i]), nil)
		}
	}
	var others sync.WaitGroup
	for first := 1; first < min(len(acks), maxParallelAcks); first++ {
		others.Go(func() { work(first) })
	}
	work(0)
	others.Wait()
}

// ChangeInvisible implements backend.Messages.
func (m Messages) ChangeInvisible(ctx context.Context, c *backend.Call, broker string,
	h *codec.ChangeInvisibleTimeRequestHeader) (*codec.ChangeInvisibleTimeResponseHeader, error) {
	result := new(codec.ChangeInvisibleTimeResponseHeader)
	if err := m.do(ctx, c, broker, protocol.NewRequest(codec.ReqChangeMessageInvisibleTime, h), result); err != nil {
		return nil, err
	}
	return result, nil
}

// SendBack implements backend.Messages.
func (m Messages) SendBack(ctx context.Context, c *backend.Call, broker string,
	h *codec.ConsumerSendMsgBackRequestHeader) error {
	return m.do(ctx, c, broker, protocol.NewRequest(codec.ReqConsumerSendMsgBack, h), nil)
}

// EndTransaction implements backend.Messages.
func (m Messages) EndTransaction(ctx context.Context, c *backend.Call, broker string,
	h *codec.EndTransactionRequestHeader) error {
	req := protocol.NewRequest(codec.ReqEndTransaction, h)
	if h.CommitOrRollback == codec.SysFlagTransactionNone { // brokers do not answer it
		req.Flag = codec.FlagOneway
	}
	return m.do(ctx, c, broker, req, nil)
}

// Recall implements backend.Messages.
func (m Messages) Recall(ctx context.Context, c *backend.Call, broker string, h *codec.RecallMessageRequestHeader) (
	messageID string, err error) {
	var result codec.RecallMessageResponseHeader
	err = m.do(ctx, c, broker, protocol.NewRequest(codec.ReqRecallMessage, h), &result)
	return result.MsgID, err
}

func popRequest(h *codec.PopMessageRequestHeader) *codec.Command {
	if h.LiteClient == "" {
		return protocol.NewRequest(codec.ReqPopMessage, h)
	}
	return protocol.NewRequest(codec.ReqPopLiteMessage, &codec.PopLiteMessageRequestHeader{ClientID: h.LiteClient,
		Topic: h.Topic, ConsumerGroup: h.ConsumerGroup, MaxMsgNum: h.MaxMsgNums, InvisibleTime: h.InvisibleTime,
		PollTime: h.PollTime, BornTime: h.BornTime, AttemptID: h.AttemptID, OnePerKey: h.OnePerKey, RetryLimit: h.RetryLimit})
}

// SubscribeLite implements backend.Messages.
func (m Messages) SubscribeLite(ctx context.Context, c *backend.Call, broker string,
	change *body.LiteSubscription) (err error) {
	req := codec.NewRequest(codec.ReqLiteSubscriptionCtl)
	req.Body, err = body.Encode(&body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []*body.LiteSubscription{change}})
	if err != nil {
		return err
	}
	return m.do(ctx, c, broker, req, nil)
}
