package insight

import "skylark/codec"

// SearchHeader is the header of SKYLARK_SEARCH_MESSAGES, which scans a queue from From to before To, as far as one slice
// reaches. The response has a Scanned as its header, and the matching records as its body.
type SearchHeader struct {
	Topic    string            `ext:"topic,required"`
	Queue    int32             `ext:"queueId"`
	From     codec.QueueOffset `ext:"from"`
	To       codec.QueueOffset `ext:"to"`
	Limit    int32             `ext:"limit"`
	Where    string            `ext:"where"`
	Contains string            `ext:"contains"`
	Key      string            `ext:"key"`
}

// Scanned says how far a slice has come.
type Scanned struct {
	Next codec.QueueOffset `ext:"next"`
	// First and Last are the store times of the first and the last message that was looked at, or 0.
	First int64 `ext:"first"`
	Last  int64 `ext:"last"`
	// Load is how near the slice came to one of its limits, in percent.
	Load int32 `ext:"load"`
	// Unreadable counts the bodies that could not be inflated.
	Unreadable int32 `ext:"unreadable"`
}
