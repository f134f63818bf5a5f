package topic

import (
	"strconv"
	"time"

	"skylark/internal/wording"
)

const (
	messageTypeLite     = "LITE"
	messageTypePriority = "PRIORITY"
	attributeLiteExpiry = "lite.topic.expiration"
	maxLiteMinutes      = 30 * 24 * 60
)

// IsLite reports whether the topic is the parent of lite topics.
func (t *Topic) IsLite() bool { return t.Config.Attributes[attributeMessageType] == messageTypeLite }

// IsPriority reports whether the topic's queues stand for priorities.
func (t *Topic) IsPriority() bool {
	return t.Config.Attributes[attributeMessageType] == messageTypePriority
}

// LiteExpiry is how long the topic's lite topics may be idle. They never expire if it is not positive.
func (t *Topic) LiteExpiry() time.Duration {
	minutes, err := strconv.Atoi(t.Config.Attributes[attributeLiteExpiry])
	if err != nil {
		minutes = -1
	}
	return time.Duration(min(minutes, maxLiteMinutes)) * time.Minute
}

func checkLiteExpiry(value string) error {
	if minutes, err := strconv.Atoi(value); err != nil || minutes < -1 || minutes > maxLiteMinutes {
		return wording.Wrapf(ErrInvalid, "%s is %q; want up to %d minutes, or -1", attributeLiteExpiry, value, maxLiteMinutes)
	}
	return nil
}
