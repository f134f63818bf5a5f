package msgprop

import (
	"strconv"

	"skylark/codec"
	"skylark/store"
)

// StampOrigin adds ORIGIN_STORED to the properties of a retry of rec, which lack it. h is the horizon of rec's topic.
func StampOrigin(props []byte, rec *codec.Record, h store.Horizon) []byte {
	if codec.IsRetryTopic(string(rec.Topic)) {
		if stamp, ok := rec.Property(codec.PropOriginStored); ok {
			return codec.AppendProperty(props, codec.PropOriginStored, stamp)
		}
		return props
	}
	millis := rec.StoreTimestamp
	if !h.Hides(millis, int64(rec.PhyOffset)) { // it may have come after the horizon, when the clock was behind
		millis = max(millis, h.Before)
	}
	return codec.AppendProperty(props, codec.PropOriginStored, strconv.FormatInt(millis, 10)+" "+string(rec.Topic))
}
