package store

import (
	"bytes"
	"strconv"

	"skylark/codec"
)

// Light queues (Java LMQ) are queues whose messages lie in other topics: each is a ConsumeQueue of its own with the name
// %LMQ%… and the id 0, filled by messages that name it in their property INNER_MULTI_DISPATCH (Java LmqDispatch,
// MultiDispatchUtils). They are files, and are recovered, expire and are deleted, like those of any topic.

// lightQueueID is the id of every light queue.
const lightQueueID = 0

var (
	multiDispatchPattern    = []byte(codec.PropInnerMultiDispatch + "\x01")
	multiQueueOffsetPattern = []byte(codec.PropInnerMultiQueueOffset + "\x01")
	lightPrefix             = []byte(codec.LMQPrefix)
	retryPrefix             = []byte(codec.RetryTopicPrefix)
	dlqPrefix               = []byte(codec.DLQTopicPrefix)
	systemPrefix            = []byte(codec.SystemTopicPrefix)
)

// dispatchesLight tells whether messages of a topic go to light queues (Java MixAll.topicAllowsLMQ): not those on their way
// to another topic, nor those given back or given up by consumers, which were there before. Java lets those of dead letter
// topics and half messages through: consumers of the light queue then get a message again that they have given up, and one
// that is not committed.
func dispatchesLight(topic []byte) bool {
	if bytes.HasPrefix(topic, retryPrefix) || bytes.HasPrefix(topic, dlqPrefix) || bytes.HasPrefix(topic, systemPrefix) {
		return false
	}
	switch string(topic) {
	case codec.ScheduleTopic, codec.HalfTopic, codec.OpHalfTopic:
		return false
	}
	return true
}

// lightEntries are the entries of a record in light queues, one after the other.
type lightEntries struct {
	name   []byte
	offset int64

	names, offsets []byte
	more           bool
}

func (d *dispatchRecord) lightEntries() (l lightEntries) {
	l.names = propertyValue(d.properties, multiDispatchPattern)
	if l.names == nil || !dispatchesLight(d.topic) {
		return l
	}
	l.offsets = propertyValue(d.properties, multiQueueOffsetPattern)
	l.more = l.offsets != nil
	return l
}

// next moves on to the next entry; false: there is none.
func (l *lightEntries) next() bool {
	for l.more {
		var offset []byte
		var err error
		l.name, l.names, l.more = bytes.Cut(l.names, lmqSeparator)
		offset, l.offsets, _ = bytes.Cut(l.offsets, lmqSeparator)
		l.offset, err = strconv.ParseInt(string(offset), 10, 64)
		if err == nil && bytes.HasPrefix(l.name, lightPrefix) && isTopicDirName(string(l.name)) {
			return true
		}
	}
	return false
}

var lmqSeparator = []byte(codec.LMQDispatchSeparator)
