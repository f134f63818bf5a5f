package pop

import (
	"fmt"
	"strconv"

	"skylark/codec"
	"skylark/codec/fastjson"
)

// Tags of the records in the revive topic (Java PopAckConstants).
const (
	tagCheckPoint = "ck"
	tagAck        = "ack"
	tagBatchAck   = "bAck"
	tagNote       = "skylark" // our own
)

// checkPointAhead is how long before the messages' time a check point comes out of the timer, in ms (Java
// ackTimeInterval): before the acks that are due then.
const checkPointAhead = 1000

// CheckPoint is the body of a check point (Java PopCheckPoint): what one pop took from one queue.
type CheckPoint struct {
	BitMap       int32             `json:"bm"`
	BrokerName   string            `json:"bn,omitnull"`
	Group        string            `json:"c,omitnull"`
	Diffs        []int32           `json:"d,omitnull"` // offsets less StartOffset; nil: Num in a row
	Invisible    int64             `json:"it"`
	Num          int8              `json:"n"`
	PopTime      int64             `json:"pt"`
	QueueID      int32             `json:"q"`
	ReviveTime   int64             `json:"reviveTime"`
	ReviveOffset int64             `json:"ro"`
	RePut        string            `json:"rp,omitnull"`
	StartOffset  codec.QueueOffset `json:"so"`
	Suspend      *bool             `json:"sp"` // since 5.5: a return is not counted
	Topic        string            `json:"t,omitnull"`
	// Unpacked says that an offset in an inner batch stands for one message, not for the whole batch.
	Unpacked bool `json:"unpacked,omitempty"`
}

func (ck *CheckPoint) offset(i int) codec.QueueOffset {
	if i < len(ck.Diffs) {
		return ck.StartOffset + codec.QueueOffset(ck.Diffs[i])
	}
	return ck.StartOffset + codec.QueueOffset(i)
}

// all is the bits of all messages.
func (ck *CheckPoint) all() uint32 { return uint32(1<<min(max(int(ck.Num), 0), 32) - 1) }

// isDetached reports whether a check point may have been written later than its pop. One with Suspend, true or false,
// may renew a receipt that is older than a reset.
func (ck *CheckPoint) isDetached() bool { return ck.Suspend != nil || ck.RePut != "" || ck.BitMap != 0 }

func (ck *CheckPoint) queue() queueKey { return queueKey{ck.Topic, ck.Group, ck.QueueID} }

// key names a check point.
type key struct {
	queueKey
	start   codec.QueueOffset
	popTime int64
}

func (ck *CheckPoint) key() key { return key{ck.queue(), ck.StartOffset, ck.PopTime} }

// rePuts is how often the check point was put again (Java parseRePutTimes).
func (ck *CheckPoint) rePuts() int {
	if ck.RePut == "" {
		return 0
	}
	n, err := strconv.Atoi(ck.RePut)
	if err != nil || n < 0 {
		return 127
	}
	return n
}

// ackRecord is the body of an ack (Java AckMsg) and, with offsets, of a batch of them (Java BatchAckMsg).
type ackRecord struct {
	Offset      codec.QueueOffset   `json:"ao"`
	Offsets     []codec.QueueOffset `json:"aol,omitnull"`
	BrokerName  string              `json:"bn,omitnull"`
	Group       string              `json:"c,omitnull"`
	PopTime     int64               `json:"pt"`
	QueueID     int32               `json:"q"`
	StartOffset codec.QueueOffset   `json:"so"`
	Topic       string              `json:"t,omitnull"`
}

func (a *ackRecord) key() key {
	return key{queueKey{a.Topic, a.Group, a.QueueID}, a.StartOffset, a.PopTime}
}

// The bodies are written by hand: there is one for each message that is acknowledged, and reflection takes ten times as
// long. A test compares them with what fastjson writes.

// appendJSON appends the body of a check point.
func (ck *CheckPoint) appendJSON(b []byte) []byte {
	b = appendNumber(b, `{"bm":`, int64(ck.BitMap))
	b = appendText(b, `,"bn":`, ck.BrokerName)
	b = appendText(b, `,"c":`, ck.Group)
	if ck.Diffs != nil {
		b = append(appendList(append(b, `,"d":[`...), ck.Diffs), ']')
	}
	b = appendNumber(b, `,"it":`, ck.Invisible)
	b = appendNumber(b, `,"n":`, int64(ck.Num))
	b = appendNumber(b, `,"pt":`, ck.PopTime)
	b = appendNumber(b, `,"q":`, int64(ck.QueueID))
	b = appendNumber(b, `,"reviveTime":`, ck.ReviveTime)
	b = appendNumber(b, `,"ro":`, ck.ReviveOffset)
	b = appendText(b, `,"rp":`, ck.RePut)
	b = appendNumber(b, `,"so":`, int64(ck.StartOffset))
	if ck.Suspend != nil {
		b = strconv.AppendBool(append(b, `,"sp":`...), *ck.Suspend)
	}
	if b = appendText(b, `,"t":`, ck.Topic); ck.Unpacked {
		b = append(b, `,"unpacked":true`...)
	}
	return append(b, '}')
}

// appendJSON appends the body of an ack.
func (a *ackRecord) appendJSON(b []byte) []byte {
	b = appendNumber(b, `{"ao":`, int64(a.Offset))
	if a.Offsets != nil {
		b = append(appendList(append(b, `,"aol":[`...), a.Offsets), ']')
	}
	b = appendText(b, `,"bn":`, a.BrokerName)
	b = appendText(b, `,"c":`, a.Group)
	b = appendNumber(b, `,"pt":`, a.PopTime)
	b = appendNumber(b, `,"q":`, int64(a.QueueID))
	b = appendNumber(b, `,"so":`, int64(a.StartOffset))
	b = appendText(b, `,"t":`, a.Topic)
	return append(b, '}')
}

func appendNumber(b []byte, prefix string, v int64) []byte {
	return strconv.AppendInt(append(b, prefix...), v, 10)
}

// appendText leaves out an empty text.
func appendText(b []byte, prefix, v string) []byte {
	if v == "" {
		return b
	}
	return fastjson.AppendString(append(b, prefix...), v)
}

func appendList[T ~int32 | ~int64](b []byte, list []T) []byte {
	for i, v := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, int64(v), 10)
	}
	return b
}

// recordProperties has the UNIQ_KEY topic@queue@offset@group@popTime@broker@kind, and room for what the timer adds.
func recordProperties(tag string, k key, offset codec.QueueOffset, broker string, due int64) []byte {
	const is, next = string(rune(codec.PropNameSeparator)), string(rune(codec.PropValueSeparator))
	b := append(append(append(make([]byte, 0, 512), codec.PropTags+is...), tag...), next+codec.PropUniqKey+is...)
	b = append(append(b, k.topic...), '@')
	b = append(strconv.AppendInt(b, int64(k.queueID), 10), '@')
	b = append(strconv.AppendInt(b, int64(offset), 10), '@')
	b = append(append(b, k.group...), '@')
	b = append(strconv.AppendInt(b, k.popTime, 10), '@')
	if b = append(append(b, broker...), '@'); tag == tagBatchAck {
		tag = tagAck
	}
	b = append(append(b, tag...), next+codec.PropTimerDeliverMs+is...)
	return append(strconv.AppendInt(b, due, 10), next...)
}

func (s *Service) checkPointRecord(ck *CheckPoint, reviveQID int32) (*codec.Message, error) {
	ck.ReviveTime = ck.PopTime + ck.Invisible
	props := recordProperties(tagCheckPoint, ck.key(), ck.StartOffset, ck.BrokerName, ck.ReviveTime-checkPointAhead)
	return s.reviveRecord(ck.appendJSON(make([]byte, 0, 320)), props, tagCheckPoint, reviveQID)
}

func (s *Service) ackRecord(a *ackRecord, reviveQID int32, reviveTime int64) (*codec.Message, error) {
	tag := tagAck
	if a.Offsets != nil {
		tag, a.Offset = tagBatchAck, -1
	}
	props := recordProperties(tag, a.key(), a.Offset, a.BrokerName, reviveTime)
	return s.reviveRecord(a.appendJSON(make([]byte, 0, 192)), props, tag, reviveQID)
}

// reviveRecord makes a message of the revive topic, on its way through the timer.
func (s *Service) reviveRecord(text, props []byte, tag string, reviveQID int32) (*codec.Message, error) {
	host := s.o.StoreHost()
	m := &codec.Message{Topic: s.reviveTopic, QueueID: reviveQID, BornTimestamp: s.o.Clock.Millis(),
		BornHost: host, StoreHost: host, Body: text, Properties: props, TagsCode: tagsCode(tag), WaitStoreMsgOK: true}
	if s.acting.Load() {
		return m, nil // it goes to the timer of another broker
	}
	if status, err := s.o.Timed(m); err != nil {
		return nil, fmt.Errorf("pop: %v: %w", status, err)
	}
	return m, nil
}

func tagsCode(tag string) int64 { return codec.TagsCode([]byte(tag)) }

var tagsByCode = map[int64]string{tagsCode(tagCheckPoint): tagCheckPoint, tagsCode(tagAck): tagAck,
	tagsCode(tagBatchAck): tagBatchAck, tagsCode(tagNote): tagNote}
