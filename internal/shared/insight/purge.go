package insight

import (
	"math"

	"skylark/codec"
)

// Everything, in place of a time, selects all messages whatever their store times.
const Everything = math.MaxInt64

// PurgeHeader is the header of SKYLARK_PURGE_TOPIC.
type PurgeHeader struct {
	Topic string `ext:"topic,required"`
	// Before is the store time of the first message that stays. A future time stands for the present.
	Before int64 `ext:"before,required"`
	// All is a log offset before which messages go whatever their store times.
	All codec.PhyOffset `ext:"all"`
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
	// Before and All select the same messages in a PurgeHeader.
	Before   int64           `json:"before"`
	All      codec.PhyOffset `json:"all,omitempty"`
	Messages int64           `json:"messages"`
	// Unread says how many of them each group has not finished, if any.
	Unread map[string]int64 `json:"unread,omitempty"`
	// Shorter means that the new reserve.time keeps messages for less long.
	Shorter bool `json:"shorter,omitempty"`
}
