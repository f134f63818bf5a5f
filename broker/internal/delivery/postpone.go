package delivery

import (
	"errors"
	"strconv"
	"time"

	"skylark/codec"
	"skylark/store"
)

// postponement is how long a message for a blocked queue waits before the next attempt.
const postponement = 30 * time.Second

// forwardOrPostpone is forwardOrEscape that moves a message for a blocked queue to a delay level, and likewise one that
// would exceed the limit of light queues. The engines deliver in order, so it would otherwise hold up all other messages.
func (svc *Service) forwardOrPostpone(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool) {
	put, alive := svc.forwardOrEscape(m, topic, source)
	blocked := errors.Is(put.Err, store.ErrQueueBlocked) || put.Status == store.LmqConsumeQueueNumExceeded
	if !blocked || !svc.o.Store.CanLead() { // the reserve of a full disk is for consumers
		return put, alive
	}
	levels, level := svc.Engines().Schedule.Levels(), 1
	for level < levels.Max() && levels.Delay(level) < postponement {
		level++
	}
	if levels.Delay(level) <= 0 {
		return put, alive
	}
	later := *m // its properties still name the real topic and queue
	later.Topic, later.QueueID = codec.ScheduleTopic, int32(level-1)
	later.Properties = codec.AppendProperty(codec.RemoveProperty(nil, m.Properties, codec.PropDelayTimeLevel),
		codec.PropDelayTimeLevel, strconv.Itoa(level))
	if moved, alive := svc.forwardOrEscape(&later, topic, source); !alive || moved.Status == store.PutOK {
		return moved, alive
	}
	return put, alive // the engine keeps the message
}
