package msgprop

import "skylark/codec"

// Delays are removed from a message that is due before it goes to another broker, so that it does not wait again.
var Delays = []string{codec.PropDelayTimeLevel, codec.PropRealTopic, codec.PropRealQueueID, codec.PropTimerDelaySec,
	codec.PropTimerDelayMs, codec.PropTimerDeliverMs, codec.PropTimerOutMs}
