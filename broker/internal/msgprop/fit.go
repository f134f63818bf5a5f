package msgprop

import "skylark/codec"

// OriginGroup names the group that a POP retry belongs to, as in Java 5.5.
const OriginGroup = "ORIGIN_GROUP"

// informational lists the properties of brokers and client libraries that no delivery depends on, the least useful first.
var informational = []string{codec.PropMinOffset, codec.PropMaxOffset, codec.PropConsumeStartTimestamp,
	codec.PropTimerEnqueueMs, codec.PropTimerDequeueMs, codec.PropTimerRollTimes,
	codec.PropTransactionCheckTimes, codec.PropCluster, codec.PropFirstPopTime, codec.PropOriginMessageID,
	codec.PropTraceSwitch, codec.PropMsgRegion, codec.PropTransactionID, codec.PropOriginStored}

// Fit removes informational properties until props fit into a record, and reports whether they do. It does not modify its
// argument.
func Fit(props []byte) ([]byte, bool) {
	for _, name := range informational {
		if len(props) <= codec.MaxPropertiesBytes {
			break
		}
		props = codec.RemoveProperty(nil, props, name)
	}
	return props, len(props) <= codec.MaxPropertiesBytes
}
