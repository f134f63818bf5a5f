package grpcserver

import (
	"bytes"
	"cmp"
	"strconv"
	"unicode"
	"unicode/utf8"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/shared/backend"
)

// incoming is a Message of a send. Its slices point into the request.
type incoming struct {
	topic                           [2][]byte // namespace and name
	body                            []byte
	user                            [][2][]byte
	keys                            [][]byte
	tag, id, bornHost, group, trace []byte
	born, delivery, recovery        wireTime
	gzip, transactional             bool
	lite                            []byte
	priority                        int32
	prioritized                     bool
}

// maxListed bounds the keys and the properties that are decoded. So many do not fit into a record.
const maxListed = codec.MaxPropertiesBytes / 2

func (m *incoming) decode(r fieldReader) {
	clear(m.user)
	clear(m.keys)
	*m = incoming{user: m.user[:0], keys: m.keys[:0]}
	for r.next() {
		switch {
		case r.data == nil:
		case r.number == fieldTopic:
			r.pair(&m.topic)
		case r.number == fieldUserProperties && len(m.user) <= maxListed:
			m.user = append(m.user, [2][]byte{})
			r.pair(&m.user[len(m.user)-1])
		case r.number == fieldSystemProperties:
			m.decodeSystemProperties(r.nested())
		case r.number == fieldBody:
			m.body = r.data
		}
	}
}

func (m *incoming) decodeSystemProperties(r fieldReader) {
	for r.next() {
		if r.data == nil {
			switch r.number {
			case fieldBodyEncoding:
				m.gzip = v2.Encoding(r.value) == v2.Encoding_GZIP
			case fieldMessageType:
				m.transactional = v2.MessageType(r.value) == v2.MessageType_TRANSACTION
			case fieldPriority:
				m.priority, m.prioritized = int32(r.value), true
			}
			continue
		}
		switch r.number {
		case fieldTag:
			m.tag = r.data
		case fieldKeys:
			if len(r.data) > 0 && len(m.keys) <= maxListed {
				m.keys = append(m.keys, r.data)
			}
		case fieldMessageID:
			m.id = r.data
		case fieldBornTimestamp:
			r.time(&m.born)
		case fieldBornHost:
			m.bornHost = r.data
		case fieldDeliveryTimestamp:
			r.time(&m.delivery)
		case fieldMessageGroup:
			m.group = r.data
		case fieldTraceContext:
			m.trace = r.data
		case fieldRecoveryDuration:
			r.time(&m.recovery)
		case fieldLiteTopic:
			m.lite = r.data
		}
	}
}

// messageType derives the type from a message's properties, as Java does.
func messageType(transactional, delayed, grouped, prioritized, lite bool) v2.MessageType {
	return v2.MessageType(backend.KindOf(transactional, delayed, grouped, prioritized, lite))
}

// isPlainText reports whether b is UTF-8 without control characters, two of which separate the properties of a record.
func isPlainText(b []byte) bool {
	for _, c := range b {
		if c < ' ' || c > '~' {
			return utf8.Valid(b) && !bytes.ContainsFunc(b, unicode.IsControl)
		}
	}
	return true
}

// checkText accepts an empty value, but not a blank one.
func checkText(code v2.Code, field string, value []byte) error {
	if len(value) > 0 && (!isPlainText(value) || len(bytes.TrimSpace(value)) == 0) {
		return refuse(code, "%s %.100q is blank, or has a control character or invalid UTF-8", field, value)
	}
	return nil
}

func (m *incoming) check(cfg *config.ProxyConfig, maxBodyBytes int, now int64) error {
	switch {
	case len(m.body) == 0 && cfg.EnableMessageBodyEmptyCheck:
		return refuse(v2.Code_MESSAGE_BODY_EMPTY, "message body cannot be empty")
	case exceeds(len(m.body), maxBodyBytes):
		return refuse(v2.Code_MESSAGE_BODY_TOO_LARGE, "message body has %d bytes, max is %d (maxMessageSize)", len(m.body),
			maxBodyBytes)
	case len(m.id) == 0:
		return refuse(v2.Code_ILLEGAL_MESSAGE_ID, "message_id cannot be empty")
	case bytes.IndexByte(m.tag, '|') >= 0:
		return refuse(v2.Code_ILLEGAL_MESSAGE_TAG, "tag %.100q cannot contain '|'", m.tag)
	case exceeds(len(m.group)+1, cfg.MaxMessageGroupSize):
		return refuse(v2.Code_ILLEGAL_MESSAGE_GROUP, "message_group has %d bytes, must be below %d (maxMessageGroupSize)",
			len(m.group), cfg.MaxMessageGroupSize)
	case !m.delivery.valid(), exceeds(m.delivery.millis()-now, cfg.MaxDelayTimeMills):
		return refuse(v2.Code_ILLEGAL_DELIVERY_TIME, "delivery_timestamp is invalid, or over %d ms away (maxDelayTimeMills)",
			cfg.MaxDelayTimeMills)
	case m.transactional && (!m.recovery.valid() || exceeds(m.recovery.seconds, cfg.MaxTransactionRecoverySecond)):
		return refuse(v2.Code_BAD_REQUEST, "orphaned_transaction_recovery_duration must be 0 to %d s "+
			"(maxTransactionRecoverySecond)", cfg.MaxTransactionRecoverySecond)
	case m.priority < 0:
		return refuse(v2.Code_BAD_REQUEST, "priority %d is negative", m.priority)
	case len(m.lite) > 0:
		if err := checkLiteTopic(cfg, string(m.lite)); err != nil {
			return err
		}
	}
	return cmp.Or(m.checkProperties(cfg), checkText(v2.Code_ILLEGAL_MESSAGE_TAG, "tag", m.tag),
		checkText(v2.Code_ILLEGAL_MESSAGE_ID, "message_id", m.id),
		checkText(v2.Code_ILLEGAL_MESSAGE_GROUP, "message_group", m.group),
		checkText(v2.Code_BAD_REQUEST, "born_host", bytes.TrimSpace(m.bornHost)),
		checkText(v2.Code_BAD_REQUEST, "trace_context", bytes.TrimSpace(m.trace)))
}

// exceeds compares with a setting for which 0 means no limit.
func exceeds[T int | int64](n, limit T) bool { return limit > 0 && n > limit }

func (m *incoming) checkProperties(cfg *config.ProxyConfig) error {
	if limit := min(cfg.UserPropertyMaxNum, maxListed); len(m.user) > limit {
		return refuse(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, "too many user_properties, max is %d (userPropertyMaxNum)", limit)
	}
	size := len(m.tag)
	for _, p := range m.user {
		if isSystemProperty(p[0]) {
			return refuse(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "user_properties: %s is used by the system", p[0])
		}
		if !isPlainText(p[0]) || !isPlainText(p[1]) {
			return refuse(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY,
				"user_properties: %.100q or its value has a control character or invalid UTF-8", p[0])
		}
		size += len(p[0]) + len(p[1])
	}
	for _, key := range m.keys {
		if err := checkText(v2.Code_ILLEGAL_MESSAGE_KEY, "keys:", key); err != nil {
			return err
		}
		size += len(key)
	}
	if size > cfg.MaxUserPropertySize {
		return refuse(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, "user_properties, tag and keys have %d bytes, max is %d "+
			"(maxUserPropertySize)", size, cfg.MaxUserPropertySize)
	}
	return nil
}

// appendProperties appends the properties of the record. The topic is also the producer group.
func (m *incoming) appendProperties(dst, topic []byte) []byte {
	for _, p := range m.user {
		dst = codec.AppendProperty(dst, string(p[0]), p[1])
	}
	for i, key := range m.keys {
		if i == 0 {
			dst = codec.AppendProperty(dst, codec.PropKeys, key)
		} else {
			dst = append(append(append(dst[:len(dst)-1], ' '), key...), codec.PropValueSeparator)
		}
	}
	dst = codec.AppendProperty(dst, codec.PropTags, m.tag)
	dst = codec.AppendProperty(dst, codec.PropUniqKey, m.id)
	dst = codec.AppendProperty(dst, codec.PropProducerGroup, topic)
	dst = codec.AppendProperty(dst, codec.PropShardingKey, m.group)
	dst = codec.AppendProperty(dst, codec.PropTraceContext, m.trace)
	dst = codec.AppendProperty(dst, codec.PropBornHost, m.bornHost)
	if dst = codec.AppendProperty(dst, codec.PropLiteTopic, m.lite); m.prioritized {
		dst = appendNumberProperty(dst, codec.PropPriority, int64(m.priority))
	}
	if m.born.set && m.born.valid() {
		dst = appendNumberProperty(dst, codec.PropBornTimestamp, m.born.millis())
	}
	if m.delivery.set {
		dst = appendNumberProperty(dst, codec.PropTimerDeliverMs, m.delivery.millis())
	}
	if m.transactional {
		if dst = codec.AppendProperty(dst, codec.PropTransactionPrepared, "true"); m.recovery.set {
			dst = appendNumberProperty(dst, codec.PropCheckImmunityTimeSeconds, m.recovery.seconds)
		}
	}
	return dst
}

func appendNumberProperty(dst []byte, name string, n int64) []byte {
	var digits [20]byte
	return codec.AppendProperty(dst, name, strconv.AppendInt(digits[:0], n, 10))
}

// isSystemProperty reports whether gRPC clients can neither set nor see a property. The names are those that Java reserves.
func isSystemProperty(name []byte) bool {
	switch string(name) {
	case codec.PropKeys, codec.PropTags, codec.PropUniqKey, codec.PropExtendUniqInfo, codec.PropBornHost,
		codec.PropBornTimestamp, codec.PropProducerGroup, codec.PropWaitStoreMsgOK, codec.PropBuyerID, codec.PropInstanceID,
		codec.PropCluster, codec.PropMsgRegion, codec.PropTraceSwitch, codec.PropCRC32, codec.PropMinOffset,
		codec.PropMaxOffset, codec.PropRealTopic, codec.PropRealQueueID, codec.PropInnerMultiQueueOffset,
		codec.PropTransferFlag, codec.PropCorrectionFlag, codec.PropMQ2Flag, codec.PropTransactionPrepared,
		codec.PropTransPreparedQueueOffset, codec.PropRetryTopic, codec.PropOriginMessageID, codec.PropReconsumeTime,
		codec.PropMaxReconsumeTimes, codec.PropConsumeStartTimestamp, codec.PropDLQOriginTopic, codec.PropDLQOriginMessageID,
		codec.PropPopCK, codec.PropPopCKOffset, codec.PropFirstPopTime, codec.PropMessageType, codec.PropCorrelationID,
		codec.PropReplyToClient, codec.PropMessageTTL, codec.PropReplyArriveTime, codec.PropPushReplyTime,
		codec.PropDelayTimeLevel, codec.PropTimerDelayMs, codec.PropTimerDelaySec, codec.PropTimerDeliverMs,
		codec.PropTimerEnqueueMs, codec.PropTimerDequeueMs, codec.PropTimerRollTimes, codec.PropTimerOutMs,
		codec.PropTimerDelUniqKey, codec.PropTimerDelayLevel, codec.PropLiteTopic, codec.PropPriority,
		codec.PropOriginStored:
		return true
	}
	return false
}
