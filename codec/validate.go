package codec

import (
	"fmt"
	"strings"
	"unicode"
)

// Length limits of names in characters (Java TopicValidator). The store refuses a topic beyond MaxTopicLength unless it
// is a retry topic, whatever MaxRetryTopicLength says.
const (
	MaxTopicLength      = 127
	MaxRetryTopicLength = 255
	MaxGroupLength      = 120
)

// NameError is a topic or group name that ValidateTopic or ValidateGroup refuses; Error is Java's remark.
type NameError struct{ Remark string }

// Error is the remark for the answer.
func (e *NameError) Error() string { return e.Remark }

// Template returns Remark as a format and arguments for fmt.Sprintf, for translation.
func (e *NameError) Template() (format string, args []any) {
	for _, rule := range []nameRule{illegalTopic, illegalGroup, longTopic, longGroup, longRetryTopic} {
		before, after, _ := strings.Cut(rule.of("\x00").Error(), "\x00")
		if rest, ok := strings.CutPrefix(e.Remark, before); ok && strings.HasSuffix(rest, after) {
			return rule.format, []any{strings.TrimSuffix(rest, after), rule.limit}
		}
	}
	return "%s", []any{e.Remark}
}

// nameRule is a remark in which only the name varies, so a NameError needs no field for its arguments.
type nameRule struct {
	format string
	limit  any
}

var (
	illegalTopic   = nameRule{"The specified topic: %s, contains illegal characters, allowing only %s", "^[%|a-zA-Z0-9_-]+$"}
	illegalGroup   = nameRule{"The specified group: %s, contains illegal characters, allowing only %s", illegalTopic.limit}
	longTopic      = nameRule{"The specified topic: %s, is longer than topic max length: %d", MaxTopicLength}
	longGroup      = nameRule{"The specified group: %s, is longer than group max length: %d", MaxGroupLength}
	longRetryTopic = nameRule{"The specified topic is DLQ or Retry topic: %s, and it's longer than topic max length: %d",
		MaxRetryTopicLength}
)

func (r nameRule) of(name string) error { return &NameError{fmt.Sprintf(r.format, name, r.limit)} }

// ValidateTopic checks a topic name as Java's TopicValidator.validateTopic does: not blank, letters, digits
// and %|_- only, at most MaxTopicLength characters, MaxRetryTopicLength for retry and dead-letter topics. The
// error is a *NameError with Java's remark.
func ValidateTopic(topic string) error {
	if isBlank(topic) {
		return &NameError{"The specified topic is blank."}
	}
	if !validNameChars(topic) {
		return illegalTopic.of(topic)
	}
	if IsRetryTopic(topic) || IsDLQTopic(topic) {
		if len(topic) > MaxRetryTopicLength {
			return longRetryTopic.of(topic)
		}
		return nil
	}
	if len(topic) > MaxTopicLength {
		return longTopic.of(topic)
	}
	return nil
}

// ValidateGroup is ValidateTopic for the name of a consumer group, with MaxGroupLength.
func ValidateGroup(group string) error {
	if isBlank(group) {
		return &NameError{"The specified group is blank."}
	}
	if !validNameChars(group) {
		return illegalGroup.of(group)
	}
	if len(group) > MaxGroupLength {
		return longGroup.of(group)
	}
	return nil
}

func isBlank(s string) bool { return strings.TrimFunc(s, unicode.IsSpace) == "" }

// validNameChars tells whether s has only [%|a-zA-Z0-9_-]; its length in bytes is then that in characters.
func validNameChars(s string) bool {
	for i := range len(s) {
		switch c := s[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '%', c == '|', c == '_',
			c == '-':
		default:
			return false
		}
	}
	return true
}
