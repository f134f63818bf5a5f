package produce

import (
	"encoding/base64"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
	"skylark/store/timer"
)

// recallTag is the tag of recalls (Java RECALL_MESSAGE_TAG).
const recallTag = "_RECALL_TAG_"

// recall is a decoded handle.
type recall struct {
	topic, broker, uniqKey string
	at                     int64 // ms
}

// recallHandle encodes Java's RecallMessageHandle.HandleV1. Its time is one millisecond into the message's slot, so that
// the recall lands in the same slot.
func recallHandle(topicName, brokerName string, out, uniqKey []byte) []byte {
	at, _ := strconv.ParseInt(string(out), 10, 64)
	var buf [512]byte // enough for most; text grows out of it else
	text := append(buf[:0], "v1 "...)
	text = append(append(text, topicName...), ' ')
	text = append(append(text, brokerName...), ' ')
	text = append(strconv.AppendInt(text, at+1, 10), ' ')
	text = append(text, uniqKey...)
	return base64.URLEncoding.AppendEncode(nil, text)
}

// parseRecallHandle reads what recallHandle wrote.
func parseRecallHandle(handle string) (rc recall, err error) {
	text, err := base64.URLEncoding.DecodeString(handle)
	if err != nil { // Java's decoder takes them without padding too
		text, err = base64.RawURLEncoding.DecodeString(handle)
	}
	items := strings.Split(string(text), " ")
	if err != nil || len(items) < 5 || items[0] != "v1" {
		return rc, fmt.Errorf("recall handle is invalid")
	}
	at, err := strconv.ParseInt(items[3], 10, 64)
	if err != nil {
		at = -1
	}
	return recall{topic: items[1], broker: items[2], at: at, uniqKey: items[4]}, nil
}

// Recall cancels a timer message that is not due yet. The recall is itself a timer message in the same slot. Recall returns
// the id of the cancelled message and the log offset that must be durable before the response.
func (svc *Service) Recall(h *codec.RecallMessageRequestHeader, remote netip.AddrPort) (string, store.PhyOffset, error) {
	began := svc.o.Clock.Millis()
	if code, remark := svc.recallForbidden(); code != 0 {
		return "", 0, refusal.New(code, remark)
	}
	rc, code, remark := svc.checkRecall(h)
	if code != 0 {
		return "", 0, refusal.New(code, remark)
	}
	m := svc.recallMessage(&rc, h.ProducerGroup, remote)
	status, err := svc.o.Delivery.RewriteTimed(m)
	if status == store.PutOK && m.Topic != codec.TimerTopic { // it became due since the check
		status, err = store.WheelTimerMsgIllegal, timer.ErrIllegal
	}
	if status != store.PutOK {
		return "", 0, refusal.Newf(codec.RespSystemError, "recall failed, execute error (%v: %v)", status, err)
	}
	put := svc.o.Store.AppendFromReserve(m)
	if put.Status != store.PutOK {
		return "", 0, refusal.Newf(codec.RespSystemError, "recall failed, execute error: %v", refusal.Put(&put))
	}
	if t := svc.o.Topics.Get(codec.TimerTopic); t != nil {
		svc.o.Delivery.CountStored(t, "", 0, &put, put.StoreTimestamp-began)
	}
	if svc.o.RecallElsewhere != nil && h.ProducerGroup != insight.PassingGroup {
		err = svc.o.RecallElsewhere(rc.topic, rc.uniqKey, rc.at, func(broker string) string {
			return string(recallHandle(rc.topic, broker, strconv.AppendInt(nil, rc.at-1, 10), []byte(rc.uniqKey)))
		})
	}
	return rc.uniqKey, put.EndOffset, err
}

// recallForbidden returns a code other than 0 if the broker accepts no recalls.
func (svc *Service) recallForbidden() (code int, remark string) {
	c := svc.o.Config.Broker()
	const notAvailable = "recall failed, broker service not available"
	switch {
	case !c.RecallMessageEnable:
		return codec.RespNoPermission, "recall failed, operation is forbidden: the broker has recallMessageEnable=false"
	case svc.o.Delivery.Engines().Timer == nil:
		return codec.RespServiceNotAvailable, notAvailable + " (timerWheelEnable is false)"
	case svc.o.Clock.Millis() < svc.o.Config.Broker().StartAcceptSendRequestTimeStamp:
		return codec.RespServiceNotAvailable, notAvailable + " (before startAcceptSendRequestTimeStamp)"
	case svc.o.Config.Broker().BrokerPermission&codec.PermWrite == 0 && !c.AllowRecallWhenBrokerNotWriteable:
		return codec.RespServiceNotAvailable, notAvailable + " (brokerPermission, allowRecallWhenBrokerNotWriteable)"
	}
	return 0, ""
}

// checkRecall decodes the handle and compares it with the request and the clock.
func (svc *Service) checkRecall(h *codec.RecallMessageRequestHeader) (rc recall, code int, remark string) {
	if svc.o.Topics.Get(h.Topic) == nil {
		return rc, codec.RespTopicNotExist, fmt.Sprintf("recall failed, the topic[%s] not exist", h.Topic)
	}
	rc, err := parseRecallHandle(h.RecallHandle)
	if err != nil {
		return rc, codec.RespIllegalOperation, err.Error()
	}
	left := rc.at - svc.o.Clock.Millis()
	switch {
	case rc.topic != h.Topic:
		return rc, codec.RespIllegalOperation, "recall failed, topic not match"
	case rc.broker != svc.o.Config.Broker().BrokerName:
		return rc, codec.RespIllegalOperation, "recall failed, broker service not available"
	case left <= 0 || left >= int64(svc.o.Config.Store().TimerMaxDelaySec)*1000:
		return rc, codec.RespIllegalOperation, "recall failed, timestamp invalid"
	}
	return rc, 0, ""
}

// recallMessage makes the recall that is stored.
func (svc *Service) recallMessage(rc *recall, group string, remote netip.AddrPort) *codec.Message {
	now := svc.o.Clock.Millis()
	props := codec.AppendProperty(nil, codec.PropTags, recallTag)
	key := rc.uniqKey
	if svc.o.Config.Store().AppendTopicForTimerDeleteKey {
		key = timer.RecallKey(rc.topic, key)
	}
	props = codec.AppendProperty(props, codec.PropTimerDelUniqKey, key)
	props = codec.AppendProperty(props, codec.PropUniqKey, rc.uniqKey)
	props = codec.AppendProperty(props, codec.PropTimerDeliverMs, strconv.FormatInt(rc.at, 10))
	props = codec.AppendProperty(props, codec.PropBornTimestamp, strconv.FormatInt(now, 10))
	props = codec.AppendProperty(props, codec.PropProducerGroup, group)
	return &codec.Message{Topic: rc.topic, BornTimestamp: now, BornHost: remote, StoreHost: svc.o.Self.StoreHost(),
		Body: []byte("0"), Properties: props, TagsCode: codec.TagsCode([]byte(recallTag)), WaitStoreMsgOK: true}
}
