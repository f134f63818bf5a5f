package store

import (
	"strings"

	"skylark/codec"
)

// AppendFromReserve is Append for a record that moves or settles a stored message. It succeeds while a full disk refuses
// producers, because no file can expire while messages wait in it. MaxMessageSize does not apply: the message was
// accepted, perhaps under a higher limit.
func (s *MessageStore) AppendFromReserve(m *codec.Message) PutResult {
	return s.wakeDispatch(s.appendOne(m, reserveAlways))
}

// reserveRule says whether a record is stored while a full disk refuses producers.
type reserveRule uint8

const (
	reserveNever reserveRule = iota
	reserveAlways
	// reserveByTopic allows progress, and what consumers cause: check points, acks, retries and dead letters.
	reserveByTopic
)

// sizeLimit is the longest body that is stored under a rule.
func (s *MessageStore) sizeLimit(r reserveRule) int {
	if r == reserveAlways {
		return max(int(s.cl.Files.FileSize), s.o.Live().MaxMessageSize)
	}
	return s.o.Live().MaxMessageSize
}

func (r reserveRule) allows(m *codec.Message) bool {
	if r != reserveByTopic {
		return r == reserveAlways
	}
	topic := m.Topic
	if topic == codec.TimerTopic || topic == codec.ScheduleTopic {
		target, _ := m.Property(codec.PropRealTopic)
		topic = string(target)
	}
	return codec.IsReplicationTopic(topic) || topic == codec.OpHalfTopic || codec.IsRetryTopic(topic) ||
		codec.IsDLQTopic(topic) || strings.HasPrefix(topic, codec.ReviveTopic(""))
}
