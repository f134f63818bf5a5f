package codec

import (
	"fmt"
	"strings"
)

// Properties of RocketMQ 5.5.
const (
	PropLiteTopic = "__LITE_TOPIC"
	PropPriority  = "_SYS_MSG_PRIORITY_"
)

const liteQueuePrefix = LMQPrefix + "$"

// LiteQueue returns the name of the light queue that holds a lite topic. Without a lite topic it returns parent.
func LiteQueue(parent, liteTopic string) string {
	if liteTopic == "" {
		return parent
	}
	return liteQueuePrefix + parent + "$" + liteTopic
}

// SplitLiteQueue undoes LiteQueue.
func SplitLiteQueue(name string) (parent, liteTopic string, ok bool) {
	if name, ok = strings.CutPrefix(name, liteQueuePrefix); !ok || !strings.Contains(name, "$") {
		return "", "", false
	}
	return strings.Cut(name, "$")
}

// MaxLiteTopicLength keeps the name of the light queue within that of a directory.
const MaxLiteTopicLength = 120

// ValidateLiteTopic accepts letters, digits, hyphens and underscores.
func ValidateLiteTopic(name string) error {
	if len(name) > MaxLiteTopicLength || ValidateTopic(name) != nil || strings.ContainsAny(name, "%|") {
		return &NameError{fmt.Sprintf("lite topic %.130q must have 1 to %d letters, digits, - or _", name, MaxLiteTopicLength)}
	}
	return nil
}

// PopLiteMessageRequestHeader is for POP_LITE_MESSAGE (200070).
type PopLiteMessageRequestHeader struct {
	RPCHeader
	ClientID      string `ext:"clientId,required"`
	ConsumerGroup string `ext:"consumerGroup,required"`
	Topic         string `ext:"topic,required"`
	MaxMsgNum     int32  `ext:"maxMsgNum,required"`
	InvisibleTime int64  `ext:"invisibleTime,required"`
	PollTime      int64  `ext:"pollTime,required"`
	BornTime      int64  `ext:"bornTime,required"`
	AttemptID     string `ext:"attemptId"`
	OnePerKey     *bool  `ext:"skylarkOnePerKey"`  // see PopMessageRequestHeader
	RetryLimit    *int32 `ext:"skylarkRetryLimit"` // likewise
}

// NotifyUnsubscribeLiteRequestHeader is for NOTIFY_UNSUBSCRIBE_LITE (200073), broker to client.
type NotifyUnsubscribeLiteRequestHeader struct {
	LiteTopic     string `ext:"liteTopic,required"`
	ConsumerGroup string `ext:"consumerGroup,required"`
	ClientID      string `ext:"clientId,required"`
}

// LiteInfoRequestHeader is for the requests 200076 to 200078, each of which uses some of the fields.
type LiteInfoRequestHeader struct {
	ParentTopic string `ext:"parentTopic"`
	LiteTopic   string `ext:"liteTopic"`
	Group       string `ext:"group"`
	ClientID    string `ext:"clientId"`
	MaxCount    int32  `ext:"maxCount,default=1000"`
	TopK        int32  `ext:"topK"`
}
