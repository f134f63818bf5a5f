package grpcserver

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strconv"
	"unicode/utf8"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/codec"
	"skylark/internal/crc"
)

// outgoing is a record on its way to a client.
type outgoing struct {
	codec.Record
	topic     string
	namespace string  // of the client, if the topic may be in it
	receipt   receipt // its Broker is empty if the message cannot be acknowledged
	damage    error   // why the body does not match its checksum
}

// systemProperties are the properties of a record that become fields of SystemProperties.
type systemProperties struct {
	tag, keys, id, group, trace, bornHost, born []byte
	deliverAt, timerOut                         []byte
	deadTopic, deadID                           []byte
	transactional, delayed                      bool
	lite, priority                              []byte
}

// note reports whether a property is the system's.
func (p *systemProperties) note(name, value []byte) bool {
	switch string(name) {
	case codec.PropTags:
		p.tag = value
	case codec.PropKeys:
		p.keys = value
	case codec.PropUniqKey:
		p.id = value
	case codec.PropLiteTopic:
		p.lite = value
	case codec.PropPriority:
		p.priority = value
	case codec.PropShardingKey:
		p.group = value
	case codec.PropTraceContext:
		p.trace = value
	case codec.PropBornHost:
		p.bornHost = value
	case codec.PropBornTimestamp:
		p.born = value
	case codec.PropTimerDeliverMs:
		p.deliverAt, p.delayed = value, true
	case codec.PropTimerOutMs:
		p.timerOut = value
	case codec.PropDelayTimeLevel, codec.PropTimerDelaySec, codec.PropTimerDelayMs:
		p.delayed = true
	case codec.PropTransactionPrepared:
		p.transactional = string(value) == "true"
	case codec.PropDLQOriginTopic:
		p.deadTopic = value
	case codec.PropDLQOriginMessageID:
		p.deadID = value
	default:
		return isSystemProperty(name)
	}
	return true
}

// appendMessage appends the fields of a Message for a client in the given language.
func (s *Server) appendMessage(dst []byte, m *outgoing, language codec.LanguageCode) []byte {
	payload, enc := s.plainBody(&m.Record)
	dst = slices.Grow(dst, len(payload)+len(m.Properties)+256)
	dst, start := beginNested(dst, fieldTopic)
	namespace, topic := unqualify(m.namespace, m.topic)
	if namespace != "" {
		dst = appendBytes(dst, 1, namespace)
	}
	dst = endNested(appendBytes(dst, 2, topic), start)
	props := m.Properties
	if !utf8.Valid(props) { // a client could not decode the response
		props = bytes.ToValidUTF8(props, []byte("\uFFFD"))
	}
	var p systemProperties
	for name, value := range codec.EachProperty(props) {
		if !p.note(name, value) {
			dst = appendPair(dst, fieldUserProperties, name, value)
		}
	}
	dst, start = beginNested(dst, fieldSystemProperties)
	dst = appendDigest(appendInt(p.appendTo(dst, m), fieldBodyEncoding, int64(enc)), payload, language)
	return appendBytes(endNested(dst, start), fieldBody, payload)
}

func (p *systemProperties) appendTo(dst []byte, m *outgoing) []byte {
	dst = appendOptional(dst, fieldTag, p.tag)
	for key := range bytes.SplitSeq(p.keys, []byte(" ")) {
		dst = appendOptional(dst, fieldKeys, key)
	}
	if p.id == nil {
		p.id = codec.AppendOffsetMsgID(nil, m.StoreHost, m.PhyOffset)
	}
	var text [128]byte
	if p.bornHost == nil {
		dst = appendBytes(dst, fieldBornHost, m.BornHost.Addr().AppendTo(text[:0]))
	}
	dst = appendOptional(dst, fieldBornHost, p.bornHost)
	dst = appendBytes(dst, fieldMessageID, p.id)
	kind := messageType(p.transactional, p.delayed, p.group != nil, p.priority != nil, p.lite != nil)
	dst = appendInt(dst, fieldMessageType, int64(kind))
	if dst = appendOptional(dst, fieldLiteTopic, p.lite); p.priority != nil {
		dst = appendInt(dst, fieldPriority, numberOrZero(p.priority))
	}
	dst = appendTimestamp(dst, fieldBornTimestamp, cmp.Or(numberOrZero(p.born), m.BornTimestamp))
	dst = appendTimestamp(dst, fieldStoreTimestamp, m.StoreTimestamp)
	dst = appendBytes(dst, fieldStoreHost, m.StoreHost.AppendTo(text[:0]))
	if at := cmp.Or(numberOrZero(p.deliverAt), numberOrZero(p.timerOut)); at != 0 {
		dst = appendTimestamp(dst, fieldDeliveryTimestamp, at)
	}
	if m.receipt.Broker != "" {
		dst = appendBytes(dst, fieldReceiptHandle, m.receipt.appendTo(text[:0]))
	}
	dst = appendInt(dst, fieldQueueID, int64(m.QueueID))
	dst = appendInt(dst, fieldQueueOffset, int64(m.QueueOffset))
	dst = appendInt(dst, fieldDeliveryAttempt, int64(m.ReconsumeTimes)+1)
	dst = appendOptional(dst, fieldMessageGroup, p.group)
	dst = appendOptional(dst, fieldTraceContext, p.trace)
	if p.deadTopic != nil && p.deadID != nil {
		dst = appendPair(dst, fieldDeadLetterQueue, p.deadTopic, p.deadID)
	}
	return dst
}

func numberOrZero(text []byte) (n int64) {
	if text != nil {
		n, _ = strconv.ParseInt(string(text), 10, 64)
	}
	return n
}

// appendDigest uses CRC-32 where it can, because MD5 costs more than the rest of a delivery. SDKs disagree on its spelling:
// some drop leading zeros, and that of Node.js expects a decimal number. All agree on MD5.
func appendDigest(dst, payload []byte, language codec.LanguageCode) []byte {
	var sum [md5.Size]byte
	switch language {
	case codec.LanguageJava, codec.LanguageGo, codec.LanguagePython, codec.LanguageRust:
		binary.BigEndian.PutUint32(sum[:], crc.IEEE(payload))
	}
	kind, size := v2.DigestType_CRC32, crc32.Size
	if sum[0] < 0x10 {
		kind, size, sum = v2.DigestType_MD5, md5.Size, md5.Sum(payload)
	}
	dst, digest := beginNested(dst, fieldBodyDigest)
	dst, checksum := beginNested(appendInt(dst, 1, int64(kind)), 2)
	for _, b := range sum[:size] {
		const digits = "0123456789ABCDEF"
		dst = append(dst, digits[b>>4], digits[b&15])
	}
	return endNested(endNested(dst, checksum), digest)
}
