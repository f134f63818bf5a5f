package record

import (
	"bytes"
	"strconv"

	"skylark/codec"
	"skylark/store/internal/base"
)

// Light queues (Java LMQ) are queues whose messages lie in other topics: each is a ConsumeQueue of its own with the name
// %LMQ%… and the id 0, filled by messages that name it in their property INNER_MULTI_DISPATCH (Java LmqDispatch,
// MultiDispatchUtils). They are files, and are recovered, expire and are deleted, like those of any topic.

// LightQueueID is the id of every light queue.
const LightQueueID = 0

var (
	MultiDispatchPattern    = []byte(codec.PropInnerMultiDispatch + "\x01")
	MultiQueueOffsetPattern = []byte(codec.PropInnerMultiQueueOffset + "\x01")
	LightPrefix             = []byte(codec.LMQPrefix)
	retryPrefix             = []byte(codec.RetryTopicPrefix)
	dlqPrefix               = []byte(codec.DLQTopicPrefix)
	systemPrefix            = []byte(codec.SystemTopicPrefix)
)

// DispatchesLight tells whether messages of a topic go to light queues (Java MixAll.topicAllowsLMQ): not those on their way
// to another topic, nor those given back or given up by consumers, which were there before. Java lets those of dead letter
// topics and half messages through: consumers of the light queue then get a message again that they have given up, and one
// that is not committed.
func DispatchesLight(topic []byte) bool {
	if bytes.HasPrefix(topic, retryPrefix) || bytes.HasPrefix(topic, dlqPrefix) || bytes.HasPrefix(topic, systemPrefix) {
		return false
	}
	switch string(topic) {
	case codec.ScheduleTopic, codec.HalfTopic, codec.OpHalfTopic:
		return false
	}
	return true
}

// LightEntries are the entries of a record in light queues, one after the other.
type LightEntries struct {
	Name   []byte
	Offset int64

	names, offsets []byte
	more           bool
}

func (d *Dispatch) LightEntries() (l LightEntries) {
	l.names = Property(d.Properties, MultiDispatchPattern)
	if l.names == nil || !DispatchesLight(d.Topic) {
		return l
	}
	l.offsets = Property(d.Properties, MultiQueueOffsetPattern)
	l.more = l.offsets != nil
	return l
}

// Next moves on to the next entry; false: there is none.
func (l *LightEntries) Next() bool {
	for l.more {
		var offset []byte
		var err error
		l.Name, l.names, l.more = bytes.Cut(l.names, lmqSeparator)
		offset, l.offsets, _ = bytes.Cut(l.offsets, lmqSeparator)
		l.Offset, err = strconv.ParseInt(string(offset), 10, 64)
		if err == nil && bytes.HasPrefix(l.Name, LightPrefix) && base.IsTopicDirName(string(l.Name)) {
			return true
		}
	}
	return false
}

var lmqSeparator = []byte(codec.LMQDispatchSeparator)
