package insight

// Phase is how far a broker group has left its cluster.
type Phase string

// The phases, in their order.
const (
	Serving Phase = "serving"
	// Leaving has no write permission in the routes, but takes what is still sent.
	Leaving Phase = "leaving"
	// Closed refuses sends, and passes waiting messages on.
	Closed Phase = "closed"
)

// PassingGroup is the producer group of the messages and recalls that a retiring broker passes on.
const PassingGroup = "SKYLARK_RETIRING_BROKER"

// RetireHeader is the header of SKYLARK_CHANGE_RETIREMENT. Leaving does not take Closed back, and must precede it.
type RetireHeader struct {
	Phase string `ext:"phase,required"`
}

// Retirement is the response to SKYLARK_GET_RETIREMENT, SKYLARK_CHANGE_RETIREMENT and SKYLARK_PASS_MESSAGES.
type Retirement struct {
	Phase Phase `json:"phase"`
	// AgeMillis is the time since Leaving began, and QuietMillis that since the last send, which was for LastTopic.
	AgeMillis   int64  `json:"ageMillis"`
	QuietMillis int64  `json:"quietMillis"`
	LastTopic   string `json:"lastTopic,omitempty"`
	// LocalProxy says that gRPC clients may be connected, whose routes have no other broker.
	LocalProxy bool `json:"localProxy,omitempty"`
	// LastDue is a time after which no message that was passed on is due.
	LastDue int64 `json:"lastDue,omitempty"`
	// Passed counts the messages that this process has passed on.
	Passed int64 `json:"passed"`

	// The rest is only in the response to SKYLARK_PASS_MESSAGES.

	// Waiting counts the delayed messages and retries that are still here, by topic.
	Waiting map[string]int64 `json:"waiting,omitempty"`
	// Transactions is the number of open ones.
	Transactions int64 `json:"transactions,omitempty"`
	// Counted says that nothing waits besides those.
	Counted bool `json:"counted,omitempty"`
	// Arrivals changes whenever a message begins to wait.
	Arrivals int64 `json:"arrivals,omitempty"`
	// Problem is why a message was not passed on.
	Problem string `json:"problem,omitempty"`
}
