package insight

// PurgeHeader is the header of SKYLARK_PURGE_TOPIC.
type PurgeHeader struct {
	Topic string `ext:"topic,required"`
	// Before is the store time of the first message that stays. A future time stands for the present.
	Before int64 `ext:"before,required"`
}

// LossHeader is the header of SKYLARK_PREVIEW_LOSS.
type LossHeader struct {
	Topic string `ext:"topic,required"`
	// Before asks about a purge, as in PurgeHeader.
	Before int64 `ext:"before"`
	// ReserveHours asks about a new reserve.time instead; 0 is none.
	ReserveHours *int64 `ext:"reserveHours"`
}

// Loss is the response to SKYLARK_PREVIEW_LOSS. It counts offsets, so it includes what compaction has removed.
type Loss struct {
	// Before is the store time before which messages would go.
	Before   int64 `json:"before"`
	Messages int64 `json:"messages"`
	// Unread says how many of them each group has not finished, if any.
	Unread map[string]int64 `json:"unread,omitempty"`
	// Shorter means that the new reserve.time keeps messages for less long.
	Shorter bool `json:"shorter,omitempty"`
}
