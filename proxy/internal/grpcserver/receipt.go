package grpcserver

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/shared/backend"
)

// receipt is the receipt handle of Java's proxy: the broker's eight fields, and the log offset of the record.
type receipt struct {
	pop.Receipt
	phyOffset codec.PhyOffset // negative if unknown
	liteTopic string          // a tenth field, if there is one
	marked    bool            // see namespaceMark
}

func (r *receipt) appendTo(dst []byte) []byte {
	if r.marked {
		dst = append(dst, namespaceMark...)
	}
	for _, n := range [...]int64{int64(r.StartOffset), r.PopTime, r.Invisible, int64(r.ReviveQID), int64(r.Flag)} {
		dst = append(strconv.AppendInt(dst, n, 10), ' ')
	}
	dst = append(dst, r.Broker...)
	for _, n := range [...]int64{int64(r.QueueID), int64(r.Offset), int64(r.phyOffset)} {
		dst = strconv.AppendInt(append(dst, ' '), n, 10)
	}
	if r.liteTopic != "" {
		dst = append(append(dst, ' '), r.liteTopic...)
	}
	return dst
}

// String returns the handle as clients hold it.
func (r *receipt) String() string { return string(r.appendTo(make([]byte, 0, 128))) }

func parseReceipt(handle string) (r receipt, err error) {
	r.phyOffset, r.marked = -1, strings.HasPrefix(handle, namespaceMark)
	if last := strings.LastIndexByte(handle, ' '); strings.Count(handle, " ") == 9 {
		handle, r.liteTopic = handle[:last], handle[last+1:]
	}
	if r.Receipt, err = pop.ParseReceipt(handle); err == nil && strings.Count(handle, " ") > 7 {
		var n int64
		n, err = strconv.ParseInt(handle[strings.LastIndexByte(handle, ' ')+1:], 10, 64)
		r.phyOffset = codec.PhyOffset(n)
	}
	if err != nil {
		return r, refuse(v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle %.100q is invalid: %.100v", handle, err)
	}
	return r, nil
}

func (r *receipt) sameQueue(other *receipt) bool {
	return r.QueueID == other.QueueID && r.Flag == other.Flag && r.liteTopic == other.liteTopic
}

// visibleAt returns when the receipt expires, in ms.
func (r *receipt) visibleAt() int64 { return r.PopTime + r.Invisible }

// delivery is a message that a group has received.
type delivery struct {
	topic, group string
	receipt
}

// storedTopic returns the topic or the retry topic in which the message is.
func (d *delivery) storedTopic() string {
	if codec.IsRetryTopic(d.topic) {
		return d.topic
	}
	return pop.RealTopic(d.topic, d.group, strconv.Itoa(d.Flag))
}

// receiptError reports a broker's objection to a receipt as such.
func receiptError(err error) error {
	e, ok := errors.AsType[*backend.Error](err)
	if ok && (e.Code == codec.RespNoMessage || e.Code == codec.RespMessageIllegal) {
		return refuse(v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle is not valid: %v", err)
	}
	return err
}

// appendPopped appends the messages of a pop with their receipts.
func appendPopped(dst []outgoing, p *backend.Popped, broker, topic string) ([]outgoing, error) {
	h := &p.Header
	r := pop.Receipt{PopTime: h.PopTime, Invisible: h.InvisibleTime, ReviveQID: h.ReviveQID, Broker: broker, QueueID: -1}
	hasRetries := strings.Count(";"+h.StartOffsetInfo, ";0 ") <= strings.Count(h.StartOffsetInfo, ";")
	for rest := p.Records; len(rest) > 0; {
		rec, err := codec.ParseRecord(rest, true) // the digest for the client must not hide damage
		if err != nil {
			var structural error
			if rec, structural = codec.ParseRecord(rest, false); structural != nil {
				return dst, structural
			}
		}
		rest = rest[rec.TotalSize:]
		if codec.IsLMQ(topic) && !bytes.HasPrefix(rec.Topic, []byte(codec.RetryTopicPrefix)) {
			rec.QueueID, rec.QueueOffset = 0, rec.OffsetIn(topic)
		}
		flag := pop.NormalTopic
		if hasRetries {
			flag = retryFlag(&rec, h.PopTime)
		}
		if flag != r.Flag || rec.QueueID != r.QueueID {
			start := lookupInfo(h.StartOffsetInfo, flag, strconv.Itoa(int(rec.QueueID)), int64(rec.QueueOffset))
			r.Flag, r.QueueID, r.StartOffset = flag, rec.QueueID, codec.QueueOffset(start)
		}
		if flag == pop.NormalTopic && codec.IsDLQTopic(topic) {
			rec.ReconsumeTimes = 0 // it counts the failures that made it a dead letter
		}
		if r.Offset = rec.QueueOffset; r.Orderly() {
			times := lookupInfo(h.OrderCountInfo, flag, strconv.Itoa(int(r.QueueID)), 0)
			times = lookupInfo(h.OrderCountInfo, flag, fmt.Sprintf("qo%d%%%d", r.QueueID, r.Offset), times)
			rec.ReconsumeTimes += int32(times)
		}
		dst = append(dst, outgoing{Record: rec, topic: topic, receipt: receipt{Receipt: r, phyOffset: rec.PhyOffset}, damage: err})
	}
	return dst, nil
}

// retryFlag tells from which kind of topic a record was read. A broker that hides the retry topic's name adds a receipt.
func retryFlag(rec *codec.Record, popTime int64) int {
	if text, ok := rec.Property(codec.PropPopCK); ok {
		if r, err := pop.ParseReceipt(string(text)); err == nil && r.PopTime == popTime {
			return r.Flag
		}
	}
	return pop.FlagOf(string(rec.Topic))
}

// lookupInfo finds a value in a list of the form "flag key value;flag key value".
func lookupInfo(info string, flag int, key string, otherwise int64) int64 {
	prefix := strconv.Itoa(flag) + " " + key + " "
	for entry := range strings.SplitSeq(info, ";") {
		if text, ok := strings.CutPrefix(entry, prefix); ok {
			if n, err := strconv.ParseInt(text, 10, 64); err == nil {
				return n
			}
		}
	}
	return otherwise
}
