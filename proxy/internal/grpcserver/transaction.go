package grpcserver

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
)

// transactionID locates a half message, so that any proxy can end its transaction.
type transactionID struct {
	broker      string
	queueOffset codec.QueueOffset
	phyOffset   codec.PhyOffset
	marked      bool // see namespaceMark
}

// String returns the id as clients hold it.
func (id transactionID) String() string {
	text := fmt.Sprintf("%d-%d-%s", id.queueOffset, id.phyOffset, id.broker)
	if id.marked {
		return namespaceMark + text
	}
	return text
}

func parseTransactionID(text string) (transactionID, error) {
	if parts := strings.SplitN(text, "-", 3); len(parts) == 3 && parts[2] != "" {
		queueOffset, queueErr := strconv.ParseInt(parts[0], 10, 64)
		phyOffset, phyErr := strconv.ParseInt(parts[1], 10, 64)
		if queueErr == nil && phyErr == nil {
			return transactionID{parts[2], codec.QueueOffset(queueOffset), codec.PhyOffset(phyOffset),
				strings.HasPrefix(text, namespaceMark)}, nil
		}
	}
	return transactionID{}, refuse(v2.Code_INVALID_TRANSACTION_ID, "transaction_id %.100q is not that of a send", text)
}

func (s *Server) endTransaction(c *call, req *v2.EndTransactionRequest) (proto.Message, error) {
	id, err := parseTransactionID(req.TransactionId)
	topic := namesOfHandle(id.marked, req.Topic.GetResourceNamespace(), req.Topic.GetName(), "").topic
	if err = cmp.Or(c.mayPublish(topic), err); err != nil {
		return nil, err
	}
	h := &codec.EndTransactionRequestHeader{Topic: topic, ProducerGroup: topic, TranStateTableOffset: id.queueOffset,
		CommitLogOffset: id.phyOffset, MsgID: cmp.Or(req.MessageId, req.TransactionId), TransactionID: req.MessageId,
		FromTransactionCheck: req.Source == v2.TransactionSource_SOURCE_SERVER_CHECK}
	switch req.Resolution {
	case v2.TransactionResolution_COMMIT:
		h.CommitOrRollback = codec.SysFlagTransactionCommit
	case v2.TransactionResolution_ROLLBACK:
		h.CommitOrRollback = codec.SysFlagTransactionRollback
	}
	if err = s.o.Backend.EndTransaction(c.ctx, &c.Call, id.broker, h); err == nil && s.o.Backend.Traced(topic) {
		s.traceEnd(c, id.broker, h)
	}
	if resperr.CauseOf(err) == protocol.InvalidTransaction {
		err = refuse(v2.Code_INVALID_TRANSACTION_ID, "transaction_id is not valid: %v", err)
	}
	return &v2.EndTransactionResponse{Status: statusOK}, err
}

// expectCheckBack registers a producer for a topic that its settings did not name.
func (s *Server) expectCheckBack(c *call, topic string) {
	cl := s.clients.find(c.key)
	if cl == nil {
		return // it has no stream here
	}
	if hb := cl.groups.Load(); hb == nil || produces(hb, topic) {
		return
	}
	if err := cl.register(c, func(hb *body.HeartbeatData) { addProducer(hb, topic) }); err != nil {
		s.o.Log.Warn("producer not registered for check-backs", "client", c.key.id, "topic", topic, "error", err)
	}
}

func produces(hb *body.HeartbeatData, topic string) bool {
	return slices.ContainsFunc(hb.ProducerDataSet, func(p *body.ProducerData) bool { return p.GroupName == topic })
}

// addProducer drops the oldest topic beyond maxTopics.
func addProducer(hb *body.HeartbeatData, topic string) {
	if set := hb.ProducerDataSet; !produces(hb, topic) {
		hb.ProducerDataSet = append(set[max(len(set)+1-maxTopics, 0):], &body.ProducerData{GroupName: topic})
	}
}
