package store

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"skylark/codec"
)

// isNumbered tells whether the record of a message needs a numbering.
func (s *MessageStore) isNumbered(m *codec.Message) bool {
	if m.SysFlag&codec.SysFlagInnerBatch == 0 && !s.o.EnableLmq {
		return false
	}
	state := m.TransactionState()
	if state == codec.SysFlagTransactionPrepared || state == codec.SysFlagTransactionRollback {
		return false
	}
	return m.SysFlag&codec.SysFlagInnerBatch != 0 || wantsLight(m) || codec.IsLMQ(m.Topic)
}

// appendNumbered is Append for such a message.
func (s *MessageStore) appendNumbered(m *codec.Message) PutResult {
	size := codec.RecordBytes(m)
	if size > s.o.live().MaxMessageSize+recordOverhead || size > s.o.live().MaxMessageSize && s.o.EnableLmq && wantsLight(m) {
		return s.stats.failed(illegal("record of %d bytes, maxMessageSize is %d", size, s.o.live().MaxMessageSize))
	}
	scratch := s.scratch.get(size)
	defer s.scratch.put(scratch)
	for {
		epoch := s.cl.epoch.Load()
		x, r := s.number(m)
		if r.Status != PutOK {
			return s.stats.failed(r)
		}
		one := *m
		one.Properties = withSuffix(m.Properties, x.suffix)
		var err error
		if *scratch, err = codec.AppendRecord((*scratch)[:0], &one); err != nil {
			return s.stats.failed(encodeFailure(err))
		}
		limit := s.o.live().MaxMessageSize + recordOverhead
		if len(x.light) > 0 {
			limit = s.o.live().MaxMessageSize // as Java
		}
		if len(*scratch) > limit {
			return s.stats.failed(illegal("record of %d bytes, at most %d", len(*scratch), limit))
		}
		at, err := s.cl.putRun(*scratch, x.own, epoch, x)
		if errors.Is(err, errStaleQueue) || errors.Is(err, errOffsetWidth) {
			continue
		}
		if err != nil {
			return s.stats.failed(s.putFailure(err))
		}
		m.QueueOffset, m.PhyOffset, m.StoreTimestamp = at.queueOffset, at.phyOffset, at.storeTimestamp
		s.appended()
		s.countPut(1, int(x.step), len(*scratch), at)
		return PutResult{Status: PutOK, PhyOffset: at.phyOffset, EndOffset: at.phyOffset + PhyOffset(len(*scratch)),
			QueueOffset: at.queueOffset, StoreTimestamp: at.storeTimestamp, Count: int(x.step), Waited: at.lockWait()}
	}
}

// withSuffix joins properties.
func withSuffix(props, suffix []byte) []byte {
	out := make([]byte, 0, len(props)+1+len(suffix))
	out = append(out, props...)
	if n := len(out); n > 0 && out[n-1] != propertySeparator {
		out = append(out, propertySeparator)
	}
	return append(out, suffix...)
}

// number finds the queues of a message and what to add to its properties. It removes from m what only the store may set.
func (s *MessageStore) number(m *codec.Message) (*numbering, PutResult) {
	if !isTopicDirName(m.Topic) {
		return nil, s.putFailure(fmt.Errorf("%w: %q", errTopicName, m.Topic))
	}
	if s.o.EnableLmq && codec.IsLMQ(m.Topic) { // a message of a light queue alone; its name counts as well
		if _, err := s.queues.lightQueue(m.Topic); err != nil {
			return nil, PutResult{Status: LmqConsumeQueueNumExceeded, Err: err}
		}
	}
	cq := s.queues.open(m.Topic, m.QueueID).head()
	x := &numbering{own: &cq.next, step: 1}
	switch {
	case m.SysFlag&codec.SysFlagInnerBatch != 0:
		return x, numberInner(m, cq.kind, x)
	case cq.kind != batchKind:
		return x, s.numberLight(m, x)
	}
	return x, PutResult{} // no multi-dispatch from queues of the kind batchKind, as in Java
}

// numberInner prepares an inner batch.
func numberInner(m *codec.Message, kind queueKind, x *numbering) PutResult {
	if kind != batchKind {
		return illegal("an inner batch, but the queue type of topic %s is not %s", m.Topic, batchKind)
	}
	value := propertyValue(m.Properties, innerNumPattern)
	n, err := strconv.Atoi(string(value))
	if err != nil || n < 1 || n > MaxInnerMessages {
		return illegal("inner batch of %q messages, not in [1, %d]", value, MaxInnerMessages)
	}
	m.Properties = dropProperty(m.Properties, innerBasePattern, codec.PropInnerBase)
	x.step = int64(n)
	x.suffix = append(x.suffix, innerBasePattern...)
	x.addHole(x.own)
	x.suffix = append(x.suffix, propertySeparator)
	return PutResult{}
}

var innerBasePattern = []byte(codec.PropInnerBase + "\x01")

// dropProperty removes a property that is hardly ever there.
func dropProperty(props, pattern []byte, name string) []byte {
	if !bytes.Contains(props, pattern) {
		return props
	}
	return codec.RemoveProperty(nil, props, name)
}

// numberLight finds the light queues of a message, makes those that are missing, and prepares its property
// INNER_MULTI_QUEUE_OFFSET: as many items as INNER_MULTI_DISPATCH has, empty for what is no light queue.
func (s *MessageStore) numberLight(m *codec.Message, x *numbering) PutResult {
	m.Properties = dropProperty(m.Properties, multiQueueOffsetPattern, codec.PropInnerMultiQueueOffset)
	names := string(propertyValue(m.Properties, multiDispatchPattern))
	x.suffix = append(x.suffix, multiQueueOffsetPattern...)
	for i, name := range strings.Split(names, codec.LMQDispatchSeparator) {
		if i > 0 {
			x.suffix = append(x.suffix, codec.LMQDispatchSeparator...)
		}
		if !codec.IsLMQ(name) {
			continue
		}
		cq, err := s.queues.lightQueue(name)
		switch {
		case errors.Is(err, errLightName):
			return PutResult{Status: MessageIllegal, Err: err}
		case err != nil:
			return PutResult{Status: LmqConsumeQueueNumExceeded, Err: err}
		}
		x.addLight(&cq.head().next)
	}
	x.suffix = append(x.suffix, propertySeparator)
	if len(x.light) == 0 {
		x.suffix = nil
	}
	return PutResult{}
}

// wantsLight tells whether a message names light queues.
func wantsLight(m *codec.Message) bool {
	names := propertyValue(m.Properties, multiDispatchPattern)
	return bytes.Contains(names, lightPrefix) && dispatchesLight([]byte(m.Topic))
}
