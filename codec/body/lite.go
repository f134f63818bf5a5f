package body

// LiteAction changes a client's set of lite topics.
type LiteAction string

// The actions.
const (
	LitePartialAdd     LiteAction = "PARTIAL_ADD"
	LitePartialRemove  LiteAction = "PARTIAL_REMOVE"
	LiteCompleteAdd    LiteAction = "COMPLETE_ADD" // replaces the set
	LiteCompleteRemove LiteAction = "COMPLETE_REMOVE"
)

// OffsetOption says where a group goes on in a lite topic that is added.
type OffsetOption struct {
	// Type is POLICY (0 where it was, 1 the first message, 2 the end), OFFSET, TAIL_N or TIMESTAMP.
	Type  string `json:"type"`
	Value int64  `json:"value"`
}

// LiteSubscription is a change of one client's lite topics.
type LiteSubscription struct {
	Action       LiteAction    `json:"action"`
	ClientID     string        `json:"clientId"`
	Group        string        `json:"group"`
	LiteTopicSet []string      `json:"liteTopicSet"`
	OffsetOption *OffsetOption `json:"offsetOption"`
	Topic        string        `json:"topic"`
	Version      int64         `json:"version"`
}

// LiteSubscriptionCtlRequestBody is the body of LITE_SUBSCRIPTION_CTL (200071).
type LiteSubscriptionCtlRequestBody struct {
	SubscriptionSet []*LiteSubscription `json:"subscriptionSet"`
}
