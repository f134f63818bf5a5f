package insight

// ActivityHeader is the header of SKYLARK_GET_ACTIVITY. The first field that is set counts. None means the broker.
type ActivityHeader struct {
	Topic     string `ext:"topic"`
	Group     string `ext:"group"`
	AllTopics bool   `ext:"allTopics"`
}

// Figures describe a broker, a topic or a group. The rates are messages stored and delivered per second, over a minute.
type Figures struct {
	InRate  float64 `json:"inRate,omitempty"`
	OutRate float64 `json:"outRate,omitempty"`
	// Lag is summed over the groups of a topic or a broker.
	Lag           int64   `json:"lag,omitempty"`
	LagSeconds    float64 `json:"lagSeconds,omitempty" table:"optional"`    // of a group
	SendP99Millis float64 `json:"sendP99Millis,omitempty" table:"optional"` // of a broker, as the next
	DiskUsed      float64 `json:"diskUsed,omitempty" table:"optional"`
}

// Sample is the figures of one minute.
type Sample struct {
	AgeMillis int64 `json:"ageMillis"`
	// Unknown says that busier topics and groups took all the room.
	Unknown bool `json:"unknown,omitempty"`
	// Slave says that the broker was no master, and so has noted no lag.
	Slave bool `json:"slave,omitempty"`
	Figures
}

// Election is a change of master that a broker has witnessed.
type Election struct {
	Epoch  int32  `json:"epoch"`
	Time   int64  `json:"time"`
	Master string `json:"master"`
}

// Activity is the response to SKYLARK_GET_ACTIVITY.
type Activity struct {
	History []Sample `json:"history,omitempty"` // the newest first
	// Topics has the present figures of the topics that were asked for. Idle ones may be absent.
	Topics    map[string]Figures `json:"topics,omitempty"`
	Elections []Election         `json:"elections,omitempty"`
}
