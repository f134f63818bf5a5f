package topic

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"skylark/codec/body"
	"skylark/internal/nearest"
	"skylark/internal/rate"
	"skylark/internal/shared/msgtrace"
	"skylark/internal/textenc"
	"skylark/internal/wording"
)

// attribute tells which values an attribute may have (Java TopicAttributes).
type attribute struct {
	values []string
	fixed  bool // can be set when the topic is made, not changed later
}

// Attribute names that the broker looks at, and values of theirs.
const (
	attributeQueueType     = "queue.type"
	attributeCleanupPolicy = "cleanup.policy"
	attributeMessageType   = "message.type"
	attributeReserveTime   = "reserve.time"

	queueTypeBatch   = "BatchCQ"
	policyCompaction = "COMPACTION"
	messageTypeMixed = "MIXED"
)

var attributes = map[string]attribute{
	attributeReserveTime:   {},
	attributeQueueType:     {values: []string{queueTypeBatch, "SimpleCQ"}, fixed: true},
	attributeCleanupPolicy: {values: []string{"DELETE", policyCompaction}, fixed: true},
	attributeMessageType: {values: []string{"UNSPECIFIED", "NORMAL", "FIFO", "DELAY", "TRANSACTION",
		messageTypeLite, messageTypePriority, messageTypeMixed}},
	attributeLiteExpiry: {},
	msgtrace.Attribute:  {values: []string{"true", "false"}},
	rate.SendRate:       {},
}

// AlterAttributes applies "+key=value,-key" (request code 17) to the attributes of the topic as it is, nil
// when it does not exist yet. Unknown keys and values are ErrInvalid and change nothing.
func (m *Manager) AlterAttributes(t *Topic, change string) (map[string]string, error) {
	changes := map[string]string{}
	for _, part := range textenc.SplitList(change, ",") {
		key, value, hasValue := strings.Cut(part, "=")
		if plus := strings.HasPrefix(key, "+"); plus != hasValue || !plus && !strings.HasPrefix(key, "-") {
			return nil, wording.Wrapf(ErrInvalid, "attribute %q is neither +key=value nor -key", part)
		}
		if _, twice := changes[key]; twice {
			return nil, wording.Wrapf(ErrInvalid, "key duplication: %s", key)
		}
		changes[key] = value
	}
	return m.MergeAttributes(t, changes)
}

// MergeAttributes applies the attributes of a request body (request code 18), where keys carry the sign:
// {"+key":"value","-key":""}.
func (m *Manager) MergeAttributes(t *Topic, change map[string]string) (map[string]string, error) {
	var old map[string]string
	if t != nil {
		old = t.Config.Attributes
	}
	if len(change) == 0 {
		return old, nil
	}
	out := maps.Clone(old)
	if out == nil {
		out = map[string]string{}
	}
	seen := map[string]bool{}
	for _, signed := range slices.Sorted(maps.Keys(change)) {
		if len(signed) < 2 || signed[0] != '+' && signed[0] != '-' {
			return nil, wording.Wrapf(ErrInvalid, "wrong format key: %q", signed)
		}
		sign, key := signed[0], signed[1:]
		if seen[key] {
			return nil, wording.Wrapf(ErrInvalid, "alter duplication key. key: %s", key)
		}
		seen[key] = true
		if err := m.checkAttribute(t, sign, key, change[signed]); err != nil {
			return nil, err
		}
		if sign == '-' {
			delete(out, key)
		} else {
			out[key] = change[signed]
		}
	}
	return out, nil
}

func (m *Manager) checkAttribute(t *Topic, sign byte, key, value string) error {
	if len(value) > maxAttributeBytes {
		return wording.Wrapf(ErrInvalid, "attribute %.40s has %d bytes, at most %d", key, len(value), maxAttributeBytes)
	}
	if key == attributeReserveTime && sign == '+' {
		return checkReserveTime(value)
	}
	a, ok := attributes[key]
	if !ok {
		return wording.Wrapf(ErrInvalid, "unsupported key: %s%s", key, nearest.HintText(key, slices.Sorted(maps.Keys(attributes))))
	}
	if t == nil && sign == '-' {
		return wording.Wrapf(ErrInvalid, "only add attribute is supported while creating topic. key: %s", key)
	}
	has := false
	if t != nil {
		var was string
		was, has = t.Config.Attributes[key]
		if a.fixed && (sign == '-' || was != value) {
			return wording.Wrapf(ErrInvalid, "attempt to update an unchangeable attribute. key: %s", key)
		}
	}
	switch {
	case sign == '-' && !has:
		return wording.Wrapf(ErrInvalid, "attempt to delete a nonexistent key: %s", key)
	case sign == '+' && key == attributeLiteExpiry:
		return checkLiteExpiry(value)
	case sign == '+' && key == rate.SendRate:
		if _, err := rate.Parse(key, value); err != nil {
			return wording.Wrapf(ErrInvalid, "attribute %s is %q: %v", key, value, err)
		}
	case sign == '+' && !slices.Contains(a.values, value):
		return wording.Wrapf(ErrInvalid, "value of attribute %s is not in set %v: %s", key, a.values, value)
	case sign == '+' && key == attributeMessageType && value == messageTypeMixed && !m.live.Load().MixedMessageType:
		return wording.Wrapf(ErrInvalid, "MIXED message type is not supported.")
	}
	return nil
}

// CheckAttributes reports whether a broker with permissive settings would take a change, as MergeAttributes gets it.
// old is nil for a new topic.
func CheckAttributes(old *body.TopicConfig, change map[string]string) error {
	var m Manager
	var t *Topic
	if m.live.Store(&Options{MixedMessageType: true}); old != nil {
		t = &Topic{Config: *old}
	}
	_, err := m.MergeAttributes(t, change)
	return err
}

// maxReserveHours is 100 years.
const maxReserveHours = 876_000

func checkReserveTime(value string) error {
	if hours, err := strconv.ParseInt(value, 10, 64); err != nil || hours < -1 || hours > maxReserveHours {
		return wording.Wrapf(ErrInvalid, "%s is %q; want hours from 1 to %d, or -1 for the broker's default",
			attributeReserveTime, value, maxReserveHours)
	}
	return nil
}

// ReserveHours is how long the topic's messages are kept; 0 leaves that to the broker.
func (t *Topic) ReserveHours() int64 {
	text, ok := t.Config.Attributes[attributeReserveTime]
	if !ok {
		return 0
	}
	hours, _ := strconv.ParseInt(text, 10, 64)
	return max(hours, 0)
}

// maxAttributeBytes bounds the value of an attribute. A number may have any count of leading zeros.
const maxAttributeBytes = 1024
