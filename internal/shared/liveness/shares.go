package liveness

// Shares in GET_ROUTEINFO_BY_TOPIC asks for a response field of the same name in place of the route. That is a JSON object
// with the Share of each broker name that the name server knows or remembers.
const Shares = "shares"

// Share is what one broker name has of a topic.
type Share struct {
	Queues  int32 `json:"queues,omitempty"`  // writable ones, unless it is drained
	Drained bool  `json:"drained,omitempty"` // by wipeWritePerm
	Current bool  `json:"current,omitempty"` // a registered master has told this; otherwise it is remembered
}
