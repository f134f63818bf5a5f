package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

var errNoStream = errors.New("the client has no telemetry stream")

// Serve implements backend.Client.
func (cl *client) Serve(ctx context.Context, broker string, req *codec.Command) *codec.Command {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(cl.s.cfg.GrpcProxyRelayRequestTimeoutInSeconds)*time.Second)
	defer cancel()
	resp := codec.NewResponse(req, codec.RespSuccess, "")
	var err error
	switch t := cl.stream.Load(); {
	case t == nil:
		err = errNoStream
	case req.Code == codec.ReqCheckTransactionState:
		err = cl.checkTransaction(ctx, t, broker, req)
	case req.Code == codec.ReqGetConsumerRunningInfo:
		resp.Body, err = cl.runningInfo(ctx, t, req.Get("jstackEnable") == "true")
	case req.Code == codec.ReqNotifyUnsubscribeLite:
		err = t.write(ctx, &v2.TelemetryCommand{Command: &v2.TelemetryCommand_NotifyUnsubscribeLiteCommand{
			NotifyUnsubscribeLiteCommand: &v2.NotifyUnsubscribeLiteCommand{LiteTopic: req.Get("liteTopic")}}})
	case req.Code == codec.ReqConsumeMessageDirectly:
		resp.Body, err = cl.verifyMessage(ctx, t, req)
	default:
		resp.Code, resp.Remark = codec.RespRequestCodeNotSupported, "gRPC clients do not serve "+codec.RequestCodeName(req.Code)
	}
	if err != nil {
		resp.Code, resp.Remark = codec.RespSystemError, fmt.Sprintf("gRPC client %s: %v", cl.key.id, err)
	}
	return resp
}

// relayedMessage converts the record in a broker's request.
func (s *Server) relayedMessage(t *telemetryStream, record []byte) (*v2.Message, error) {
	rec, err := codec.ParseRecord(record, false)
	if err != nil {
		return nil, err
	}
	m := &v2.Message{}
	out := &outgoing{Record: rec, topic: string(rec.Topic), namespace: *t.namespace.Load()}
	return m, proto.Unmarshal(s.appendMessage(nil, out, t.call.language()), m)
}

func (cl *client) checkTransaction(ctx context.Context, t *telemetryStream, broker string, req *codec.Command) error {
	var h codec.CheckTransactionStateRequestHeader
	m, err := cl.s.relayedMessage(t, req.Body)
	topic := qualify(m.GetTopic().GetResourceNamespace(), m.GetTopic().GetName())
	if err = cmp.Or(err, codec.DecodeHeader(req, &h), t.call.mayPublish(topic)); err != nil {
		return err
	}
	id := transactionID{broker, h.TranStateTableOffset, h.CommitLogOffset, m.Topic.ResourceNamespace != ""}
	return t.write(ctx, &v2.TelemetryCommand{Command: &v2.TelemetryCommand_RecoverOrphanedTransactionCommand{
		RecoverOrphanedTransactionCommand: &v2.RecoverOrphanedTransactionCommand{Message: m, TransactionId: id.String()}}})
}

func newNonce() string { return strconv.FormatUint(rand.Uint64(), 16) }

// runningInfo describes a consumer from its settings. Only its stacks come from the client.
func (cl *client) runningInfo(ctx context.Context, t *telemetryStream, withStacks bool) ([]byte, error) {
	info := &body.ConsumerRunningInfo{Properties: map[string]string{insight.RunningProtocol: insight.GRPC,
		body.RunningConsumerStartTimestamp: strconv.FormatInt(cl.since.UnixMilli(), 10),
		body.RunningClientVersion:          t.call.metadata("x-mq-client-version")},
		MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{}, MQPopTable: map[body.MessageQueue]*body.PopProcessQueueInfo{},
		StatusTable: map[string]*body.ConsumeStatus{}, SubscriptionSet: []*body.SubscriptionData{}}
	if hb := cl.groups.Load(); hb != nil && len(hb.ConsumerDataSet) > 0 {
		info.Properties[body.RunningConsumeType] = string(hb.ConsumerDataSet[0].ConsumeType)
		info.SubscriptionSet = append(info.SubscriptionSet, hb.ConsumerDataSet[0].SubscriptionDataSet...)
	}
	if withStacks {
		nonce := newNonce()
		answer, err := t.ask(ctx, nonce, &v2.TelemetryCommand{Command: &v2.TelemetryCommand_PrintThreadStackTraceCommand{
			PrintThreadStackTraceCommand: &v2.PrintThreadStackTraceCommand{Nonce: nonce}}})
		if err != nil {
			return nil, err
		}
		info.Jstack = cmp.Or(answer.GetThreadStackTrace().GetThreadStackTrace(), answer.Status.GetCode().String())
	}
	return body.Encode(info)
}

func (cl *client) verifyMessage(ctx context.Context, t *telemetryStream, req *codec.Command) ([]byte, error) {
	m, err := cl.s.relayedMessage(t, req.Body)
	if err != nil {
		return nil, err
	}
	nonce, began := newNonce(), time.Now()
	answer, err := t.ask(ctx, nonce, &v2.TelemetryCommand{Command: &v2.TelemetryCommand_VerifyMessageCommand{
		VerifyMessageCommand: &v2.VerifyMessageCommand{Nonce: nonce, Message: m}}})
	if err != nil {
		return nil, err
	}
	results := map[v2.Code]body.CMResult{v2.Code_OK: body.ResultSuccess, v2.Code_FAILED_TO_CONSUME_MESSAGE: body.ResultLater,
		v2.Code_MESSAGE_CORRUPTED: body.ResultReturnNull}
	code := answer.Status.GetCode()
	return body.Encode(&body.ConsumeMessageDirectlyResult{AutoCommit: true, ConsumeResult: results[code],
		Remark: "from gRPC client: " + code.String(), SpentTimeMillis: time.Since(began).Milliseconds()})
}
