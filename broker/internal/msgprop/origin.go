package msgprop

import (
	"strconv"

	"skylark/codec"
	"skylark/store"
)

// OriginStored holds the store time and the topic of the message that a retry repeats, with a space between them. The store
// hides the retry with that message.
const OriginStored = "ORIGIN_STORED"

// StampOrigin adds OriginStored to the properties of a retry of rec, which lack it. h is the horizon of rec's topic.
func StampOrigin(props []byte, rec *codec.Record, h store.Horizon) []byte {
	if codec.IsRetryTopic(string(rec.Topic)) {
		if stamp, ok := rec.Property(OriginStored); ok {
			return codec.AppendProperty(props, OriginStored, stamp)
		}
		return props
	}
	millis := rec.StoreTimestamp
	if !h.Hides(millis, int64(rec.PhyOffset)) { // it may have come after the horizon, when the clock was behind
		millis = max(millis, h.Before)
	}
	return codec.AppendProperty(props, OriginStored, strconv.FormatInt(millis, 10)+" "+string(rec.Topic))
}
