package store

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/wording"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// smallScratch is the largest scratch record that shares its pool with the common ones.
	smallScratch = 32 << 10
	// latencySamplingBits: one put in 2^bits is timed. Offsets times spreadFactor (2^64 divided by the golden ratio) are
	// spread evenly, whatever the record sizes.
	latencySamplingBits = 3
	spreadFactor        = 0x9E3779B97F4A7C15
	// propertySeparator ends a property (Java MessageDecoder.PROPERTY_SEPARATOR).
	propertySeparator = 2
)

// scratchPool keeps buffers in which records are encoded, in two sizes, so that one message of 4 MiB does not stay in
// every pooled buffer. The collector empties it.
type scratchPool struct{ small, large sync.Pool }

func (p *scratchPool) get(n int) *[]byte {
	pool := &p.small
	if n > smallScratch {
		pool = &p.large
	}
	if b, ok := pool.Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, 0, max(n, 2048)))
}

func (p *scratchPool) put(b *[]byte) {
	if cap(*b) > smallScratch {
		p.large.Put(b)
	} else {
		p.small.Put(b)
	}
}

// Append stores one message behind the log and sets its QueueOffset, PhyOffset and StoreTimestamp. It is not durable yet
// (see Durable), and consumers see it after the ReputMessageService. It does not wait for the disk unless CanAppend says
// so. The body and the properties are copied.
//
// A prepared or rolled back transaction message gets queue offset 0 and no place in its queue, as in Java.
func (s *MessageStore) Append(m *codec.Message) PutResult {
	return s.wakeDispatch(s.appendOne(m, reserveByTopic))
}

// appendOne is Append for a caller who sees to the dispatch.
func (s *MessageStore) appendOne(m *codec.Message, reserve reserveRule) PutResult {
	if r := s.checkMessage(m, reserve); r.Status != PutOK {
		return s.stats.failed(r)
	}
	if s.isNumbered(m) {
		return s.appendNumbered(m, s.sizeLimit(reserve))
	}
	scratch := s.scratch.get(codec.RecordBytes(m))
	defer s.scratch.put(scratch)
	run, seal, err := s.encode((*scratch)[:0], m)
	if *scratch = run; err != nil {
		return s.stats.failed(encodeFailure(err))
	}
	if limit := s.sizeLimit(reserve) + record.Overhead; len(*scratch) > limit {
		return s.stats.failed(illegal("record of %d bytes, at most %d", len(*scratch), limit))
	}
	at, err := s.place(*scratch, m, seal)
	if err != nil {
		return s.stats.failed(s.putFailure(err))
	}
	m.QueueOffset, m.PhyOffset, m.StoreTimestamp = at.QueueOffset, at.PhyOffset, at.StoreTimestamp
	s.appended()
	s.countPut(1, 1, len(*scratch), at)
	return PutResult{Status: PutOK, PhyOffset: at.PhyOffset, EndOffset: at.PhyOffset + PhyOffset(len(*scratch)),
		QueueOffset: at.QueueOffset, StoreTimestamp: at.StoreTimestamp, Count: 1, Waited: at.LockWait()}
}

// AppendBatch stores the messages of a batch body (request 320) as records of their own with consecutive queue offsets,
// all in one file, all or none. Each entry's properties are followed by those of m, which replace no id, keys or tag. A
// batch with a delay level or transaction bits is MESSAGE_ILLEGAL, as in Java.
func (s *MessageStore) AppendBatch(m *codec.Message) PutResult {
	return s.wakeDispatch(s.appendBatch(m))
}

// appendBatch is AppendBatch for a caller who sees to the dispatch.
func (s *MessageStore) appendBatch(m *codec.Message) PutResult {
	if r := s.checkBatch(m); r.Status != PutOK {
		return s.stats.failed(r)
	}
	scratch := s.scratch.get(len(m.Body) * 2)
	defer s.scratch.put(scratch)
	seal := s.seals(m)
	starts, err := s.encodeBatch(scratch, m, seal)
	if errors.Is(err, errEntryHasChecksum) {
		seal = true
		starts, err = s.encodeBatch(scratch, m, seal)
	}
	if err != nil {
		return s.stats.failed(encodeFailure(err))
	}
	if len(starts) == 0 {
		return s.stats.failed(illegal("batch of %s has no messages", m.Topic))
	}
	at, err := s.place(*scratch, m, seal)
	if err != nil {
		return s.stats.failed(s.putFailure(err))
	}
	for i := range starts {
		starts[i] += at.PhyOffset
	}
	m.QueueOffset, m.PhyOffset, m.StoreTimestamp = at.QueueOffset, at.PhyOffset, at.StoreTimestamp
	s.appended()
	s.countPut(1, len(starts), len(*scratch), at)
	return PutResult{Status: PutOK, PhyOffset: at.PhyOffset, EndOffset: at.PhyOffset + PhyOffset(len(*scratch)),
		QueueOffset: at.QueueOffset, StoreTimestamp: at.StoreTimestamp, Count: len(starts), PhyOffsets: starts,
		Waited: at.LockWait()}
}

// errBatchTooLong answers a batch whose records together are longer than a message may be.
var errBatchTooLong = errors.New("store: batch too long")

// errEntryHasChecksum asks for a batch to be encoded again with checksums; see seals.
var errEntryHasChecksum = errors.New("store: an entry of the batch has a checksum")

// encodeBatch fills scratch with one record for each entry of a batch and returns where each starts.
func (s *MessageStore) encodeBatch(scratch *[]byte, m *codec.Message,
	seal bool) (starts []PhyOffset, err error) {
	*scratch = (*scratch)[:0]
	one := *m
	props := make([]byte, 0, 256)
	starts = make([]PhyOffset, 0, 32)
	shared := record.NewBatchProperties(m.Properties)
	err = codec.EachBatchEntry(m.Body, func(_ int, e codec.BatchEntry) error {
		one.Flag, one.Body, one.Properties = e.Flag, e.Body, e.Properties
		if s.o.EnableLmq { // messages of a batch go to no light queue, as in Java, whatever they claim
			e.Properties = record.DropProperty(e.Properties, record.MultiQueueOffsetPattern, codec.PropInnerMultiQueueOffset)
			one.Properties = e.Properties
		}
		if len(m.Properties) > 0 {
			props = append(props[:0], e.Properties...)
			if n := len(props); n > 0 && props[n-1] != propertySeparator {
				props = append(props, propertySeparator)
			}
			props = append(props, shared.For(e.Properties)...)
			one.Properties = props
		}
		starts = append(starts, PhyOffset(len(*scratch)))
		switch {
		case seal:
			*scratch, err = record.AppendUnsealed(*scratch, &one)
		case record.ClaimsChecksum(one.Properties):
			err = errEntryHasChecksum
		default:
			*scratch, err = codec.AppendRecord(*scratch, &one)
		}
		if err == nil && len(*scratch) > s.o.Live().MaxMessageSize+record.Overhead {
			err = fmt.Errorf("%w: more than %d bytes", errBatchTooLong, s.o.Live().MaxMessageSize+record.Overhead)
		}
		return err
	})
	return starts, err
}

// place finds the queue and puts the run. The queue is looked up again if queues were taken away meanwhile.
func (s *MessageStore) place(run []byte, m *codec.Message, seal bool) (commitlog.Placed, error) {
	state := m.TransactionState()
	consumable := state == codec.SysFlagTransactionNone || state == codec.SysFlagTransactionCommit
	for {
		epoch := s.cl.Epoch()
		cq := s.queues.Lookup(m.Topic, m.QueueID)
		if cq == nil && !base.IsTopicDirName(m.Topic) {
			return commitlog.Placed{}, fmt.Errorf("%w: %q", queue.ErrTopicName, m.Topic)
		}
		var next *commitlog.Counter
		if consumable {
			if cq == nil {
				var err error
				if cq, err = s.openQueue(m.Topic, m.QueueID); err != nil {
					return commitlog.Placed{}, err
				}
			}
			next = &cq.Info().Next
		}
		at, err := s.cl.Put(run, next, epoch, nil, seal)
		if !errors.Is(err, commitlog.ErrStaleQueue) {
			return at, err
		}
	}
}

// countPut counts calls that went as one put. A clock read costs as much as the copy of a small message, so the time is
// taken of those that had to wait for the lock or a file, and of one in latencySampling of the others, which counts for as
// many.
func (s *MessageStore) countPut(calls, messages, sizeBytes int, at commitlog.Placed) {
	weight := int64(calls)
	if !at.Waited {
		if uint64(at.PhyOffset)*spreadFactor>>(64-latencySamplingBits) != 0 {
			s.stats.put(messages, sizeBytes, 0, 1)
			return
		}
		weight <<= latencySamplingBits
	}
	s.stats.put(messages, sizeBytes, clock.Steady(s.o.Clock)-at.SinceMillis, weight)
}

// appended tells the flush and the replicas that the log grew.
func (s *MessageStore) appended() {
	s.cl.Flusher.Appended()
	s.grew()
}

// wakeDispatch wakes the dispatch if it can see the result of a put already.
func (s *MessageStore) wakeDispatch(r PutResult) PutResult {
	if r.Status == PutOK && s.showsAtOnce {
		s.reput.wake()
	}
	return r
}

// illegal is the answer to a message that no retry can save.
func illegal(format string, args ...any) PutResult {
	return PutResult{Status: MessageIllegal, Err: fmt.Errorf("store: "+format, args...)}
}

// checkMessage are the checks of Java's HookUtils.checkBeforePutMessage and of the encoder.
func (s *MessageStore) checkMessage(m *codec.Message, reserve reserveRule) PutResult {
	if why := s.flags.Refusal(base.FlagsThatStopWrites); why != nil &&
		(s.flags.Has(base.FlagsThatStopWrites&^base.FlagsThatStopOnlyProducers) || !reserve.allows(m)) {
		return PutResult{Status: ServiceNotAvailable, Err: why}
	}
	if r := s.replicas.Load(); r != nil && m.WaitStoreMsgOK {
		if status := (*r).Admit(); status != PutOK {
			return PutResult{Status: status}
		}
	}
	topicBytes := len(m.Topic)
	switch {
	case topicBytes == 0:
		return illegal("topic is empty")
	case topicBytes > s.o.MaxTopicLength && !codec.IsRetryTopic(m.Topic):
		return illegal("topic of %d bytes, at most %d", topicBytes, s.o.MaxTopicLength)
	case topicBytes > codec.MaxRetryTopicLength:
		return illegal("topic of %d bytes, at most %d", topicBytes, codec.MaxRetryTopicLength)
	case m.QueueID < 0:
		return illegal("queue id %d is negative", m.QueueID)
	case m.Body == nil:
		return illegal("message of %s has no body", m.Topic)
	case len(m.Body) > s.sizeLimit(reserve):
		return illegal("body of %d bytes, maxMessageSize is %d", len(m.Body), s.o.Live().MaxMessageSize)
	case len(m.Properties) > codec.MaxPropertiesBytes:
		return PutResult{Status: PropertiesSizeExceeded, Err: wording.Errorf("store: properties of %d bytes, at most %d",
			len(m.Properties), codec.MaxPropertiesBytes)}
	}
	return PutResult{}
}

func (s *MessageStore) checkBatch(m *codec.Message) PutResult {
	if r := s.checkMessage(m, reserveNever); r.Status != PutOK {
		return r
	}
	if m.TransactionState() != codec.SysFlagTransactionNone {
		return illegal("batch of %s has transaction bits", m.Topic)
	}
	if level, ok := m.Property(codec.PropDelayTimeLevel); ok && len(level) > 0 && string(level) != "0" {
		return illegal("batch of %s has delay level %s", m.Topic, level)
	}
	return PutResult{}
}

// encodeFailure turns an error of the encoder into the status Java answers.
func encodeFailure(err error) PutResult {
	status := MessageIllegal
	if errors.Is(err, codec.ErrPropertiesTooLong) {
		status = PropertiesSizeExceeded
	}
	return PutResult{Status: status, Err: err}
}

// putFailure turns an error of the log into a status; a disk that is full is said to be full.
func (s *MessageStore) putFailure(err error) PutResult {
	switch {
	case errors.Is(err, commitlog.ErrTooLongForFile), errors.Is(err, queue.ErrTopicName):
		return PutResult{Status: MessageIllegal, Err: err}
	case errors.Is(err, commitlog.ErrLogBusy):
		return PutResult{Status: OSPageCacheBusy, Err: err}
	case errors.Is(err, ErrClosed), errors.Is(err, ErrNotWritable):
		return PutResult{Status: ServiceNotAvailable, Err: err}
	case base.IsDiskFull(err):
		s.clean.LookNow()
		return PutResult{Status: CreateMappedFileFailed, Err: fmt.Errorf("%w: %w", ErrDiskFull, err)}
	case errors.Is(err, commitlog.ErrNoFile):
		return PutResult{Status: CreateMappedFileFailed, Err: err}
	}
	return PutResult{Status: UnknownError, Err: err}
}

// CanAppend tells whether an Append of a record of sizeBytes (codec.RecordBytes) goes through without waiting: there is
// room in pages that are in memory. An event loop that gets false hands the message to a goroutine that may wait.
func (s *MessageStore) CanAppend(sizeBytes int) bool { return s.cl.CanAppend(int64(sizeBytes)) }

// Durable tells whether everything before end is as durable as FlushDiskType promises, always with ASYNC_FLUSH, and on as
// many replicas as promised (see SetReplicas), which may also answer SlaveNotAvailable or FlushSlaveTimeout. If not,
// done is called exactly once: with PutOK after the flush, with FlushDiskTimeout after timeout (0 = SyncFlushTimeout;
// the record is stored all the same), or with ServiceNotAvailable when a flush failed or the store closed. It is called
// from any goroutine, also an event loop or this one before Durable returns, and must not block.
func (s *MessageStore) Durable(end PhyOffset, timeout time.Duration, done func(PutStatus)) bool {
	if r := s.replicas.Load(); r != nil {
		return s.durableOnReplicas((*r).Copied, end, timeout, done)
	}
	return s.cl.Flusher.Durable(end, timeout, putWaiter(done))
}

// optionalReplicas are Replicas that cannot replace their master, so that it may go on without them.
type optionalReplicas interface {
	CopiedIfPossible(end PhyOffset, done func(PutStatus)) bool
}

// ChangeDurable is Durable for records other than a producer's messages. With fixed roles it waits only for slaves that
// keep up, and succeeds without the others.
func (s *MessageStore) ChangeDurable(end PhyOffset, timeout time.Duration, done func(PutStatus)) bool {
	if r := s.replicas.Load(); r != nil {
		if optional, ok := (*r).(optionalReplicas); ok {
			return s.durableOnReplicas(optional.CopiedIfPossible, end, timeout, done)
		}
	}
	return s.Durable(end, timeout, done)
}

// putWaiter is the callback of Durable as the log wants it; the conversion allocates nothing.
type putWaiter func(PutStatus)

func (done putWaiter) FlushEnded(r commitlog.FlushResult) {
	done([...]PutStatus{commitlog.FlushDone: PutOK, commitlog.FlushTimedOut: FlushDiskTimeout,
		commitlog.FlushFailed: ServiceNotAvailable}[r])
}

// Put is Append that waits until the message is durable if m.WaitStoreMsgOK.
func (s *MessageStore) Put(m *codec.Message) PutResult { return s.await(s.Append(m), m.WaitStoreMsgOK) }

// PutBatch is AppendBatch that waits until the messages are durable if m.WaitStoreMsgOK.
func (s *MessageStore) PutBatch(m *codec.Message) PutResult {
	return s.await(s.AppendBatch(m), m.WaitStoreMsgOK)
}

func (s *MessageStore) await(r PutResult, wait bool) PutResult {
	if r.Status != PutOK || !wait {
		return r
	}
	answer := make(chan PutStatus, 1)
	if s.Durable(r.EndOffset, 0, func(status PutStatus) { answer <- status }) {
		return r
	}
	if r.Status = <-answer; r.Status == ServiceNotAvailable {
		r.Err = s.NotDurable()
	}
	return r
}
