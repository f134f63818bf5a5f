package store

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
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
func (s *MessageStore) appendNumbered(m *codec.Message, maxBytes int) PutResult {
	size := codec.RecordBytes(m)
	if size > maxBytes+record.Overhead || size > maxBytes && s.o.EnableLmq && wantsLight(m) {
		return s.stats.failed(illegal("record of %d bytes, maxMessageSize is %d", size, maxBytes))
	}
	scratch := s.scratch.get(size)
	defer s.scratch.put(scratch)
	for {
		epoch := s.cl.Epoch()
		x, r := s.number(m)
		if r.Status != PutOK {
			return s.stats.failed(r)
		}
		one := *m
		one.Properties = withSuffix(m.Properties, x.Suffix)
		run, seal, err := s.encode((*scratch)[:0], &one)
		if *scratch = run; err != nil {
			return s.stats.failed(encodeFailure(err))
		}
		limit := maxBytes + record.Overhead
		if len(x.Light) > 0 {
			limit = maxBytes // as Java
		}
		if len(*scratch) > limit {
			return s.stats.failed(illegal("record of %d bytes, at most %d", len(*scratch), limit))
		}
		at, err := s.cl.Put(*scratch, x.Own, epoch, x, seal)
		if errors.Is(err, commitlog.ErrStaleQueue) || errors.Is(err, commitlog.ErrOffsetWidth) {
			continue
		}
		if err != nil {
			return s.stats.failed(s.putFailure(err))
		}
		m.QueueOffset, m.PhyOffset, m.StoreTimestamp = at.QueueOffset, at.PhyOffset, at.StoreTimestamp
		s.appended()
		s.countPut(1, int(x.Step), len(*scratch), at)
		return PutResult{Status: PutOK, PhyOffset: at.PhyOffset, EndOffset: at.PhyOffset + PhyOffset(len(*scratch)),
			QueueOffset: at.QueueOffset, StoreTimestamp: at.StoreTimestamp, Count: int(x.Step), Waited: at.LockWait()}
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
func (s *MessageStore) number(m *codec.Message) (*commitlog.Numbering, PutResult) {
	if !base.IsTopicDirName(m.Topic) {
		return nil, s.putFailure(fmt.Errorf("%w: %q", queue.ErrTopicName, m.Topic))
	}
	if s.o.EnableLmq && codec.IsLMQ(m.Topic) { // a message of a light queue alone; its name counts as well
		if _, err := s.queues.LightQueue(m.Topic); err != nil {
			return nil, PutResult{Status: LmqConsumeQueueNumExceeded, Err: err}
		}
	}
	opened, err := s.openQueue(m.Topic, m.QueueID)
	if err != nil {
		return nil, s.putFailure(err)
	}
	cq := opened.Info()
	x := &commitlog.Numbering{Own: &cq.Next, Step: 1}
	switch {
	case m.SysFlag&codec.SysFlagInnerBatch != 0:
		return x, numberInner(m, cq.Kind, x)
	case cq.Kind != base.BatchKind:
		return x, s.numberLight(m, x)
	}
	return x, PutResult{} // no multi-dispatch from queues of the kind base.BatchKind, as in Java
}

// numberInner prepares an inner batch.
func numberInner(m *codec.Message, kind base.QueueKind, x *commitlog.Numbering) PutResult {
	if kind != base.BatchKind {
		return illegal("an inner batch, but the queue type of topic %s is not %s", m.Topic, base.BatchKind)
	}
	value := record.Property(m.Properties, record.InnerNumPattern)
	n, err := strconv.Atoi(string(value))
	if err != nil || n < 1 || n > MaxInnerMessages {
		return illegal("inner batch of %q messages, not in [1, %d]", value, MaxInnerMessages)
	}
	m.Properties = record.DropProperty(m.Properties, record.InnerBasePattern, codec.PropInnerBase)
	x.Step = int64(n)
	x.Suffix = append(x.Suffix, record.InnerBasePattern...)
	x.AddHole(x.Own)
	x.Suffix = append(x.Suffix, propertySeparator)
	return PutResult{}
}

// numberLight finds the light queues of a message, makes those that are missing, and prepares its property
// INNER_MULTI_QUEUE_OFFSET: as many items as INNER_MULTI_DISPATCH has, empty for what is no light queue.
func (s *MessageStore) numberLight(m *codec.Message, x *commitlog.Numbering) PutResult {
	m.Properties = record.DropProperty(m.Properties, record.MultiQueueOffsetPattern, codec.PropInnerMultiQueueOffset)
	if m.Topic == codec.TransCheckMaxTimeTopic { // not committed; DispatchesLight must still read the logs that have such
		return PutResult{}
	}
	names := string(record.Property(m.Properties, record.MultiDispatchPattern))
	x.Suffix = append(x.Suffix, record.MultiQueueOffsetPattern...)
	for i, name := range strings.Split(names, codec.LMQDispatchSeparator) {
		if i > 0 {
			x.Suffix = append(x.Suffix, codec.LMQDispatchSeparator...)
		}
		if !codec.IsLMQ(name) {
			continue
		}
		cq, err := s.queues.LightQueue(name)
		switch {
		case errors.Is(err, queue.ErrLightName):
			return PutResult{Status: MessageIllegal, Err: err}
		case err != nil:
			return PutResult{Status: LmqConsumeQueueNumExceeded, Err: err}
		}
		x.AddLight(&cq.Info().Next)
	}
	x.Suffix = append(x.Suffix, propertySeparator)
	if len(x.Light) == 0 {
		x.Suffix = nil
	}
	return PutResult{}
}

// wantsLight tells whether a message names light queues.
func wantsLight(m *codec.Message) bool {
	names := record.Property(m.Properties, record.MultiDispatchPattern)
	return bytes.Contains(names, record.LightPrefix) && record.DispatchesLight([]byte(m.Topic))
}
