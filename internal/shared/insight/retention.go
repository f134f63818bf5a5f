package insight

// MaxUsageTopics bounds the JSON list of names that is the body of SKYLARK_LIST_TOPIC_USAGE.
const MaxUsageTopics = 10000

// Usage is the response to SKYLARK_GET_TOPIC_USAGE and SKYLARK_LIST_TOPIC_USAGE.
type Usage struct {
	Topics map[string]TopicBytes `json:"topics"`
	// UncountedBytes is the part of the log that the broker is still counting.
	UncountedBytes int64 `json:"uncountedBytes,omitempty"`
}

// TopicBytes is the disk use of a topic.
type TopicBytes struct {
	LogBytes     int64 `json:"logBytes"`
	ArchiveBytes int64 `json:"archiveBytes"`
}

// RetentionHeader is the header of SKYLARK_PREVIEW_RETENTION: values for fileReservedTime and commitLogMaxBytes.
type RetentionHeader struct {
	Hours    int64 `ext:"hours,required"`
	MaxBytes int64 `ext:"maxBytes"`
}

// RetentionPreview is what a broker would delete with those values.
type RetentionPreview struct {
	Bytes int64 `json:"bytes"`
	// Unread counts each message once, however many of the Groups have not read it. Worst is the group that loses most.
	Unread int64  `json:"unread"`
	Groups int    `json:"groups"`
	Worst  string `json:"worst,omitempty"`
}

// Expiry is the forecast for the oldest message of a queue that a group has not read.
type Expiry struct {
	Millis int64 `json:"millis,omitempty"` // from now
	// Cause is "age", "size", "disk", "archive" or "reserve.time", or empty if no deletion is in sight.
	Cause string `json:"cause,omitempty"`
	// Soon means that it is time to warn.
	Soon bool `json:"soon,omitempty"`
}

// Earlier combines the forecasts for two queues.
func (e Expiry) Earlier(other Expiry) Expiry {
	if e.Cause == "" || other.Cause != "" && other.Millis < e.Millis {
		e.Millis, e.Cause = other.Millis, other.Cause
	}
	e.Soon = e.Soon || other.Soon
	return e
}
