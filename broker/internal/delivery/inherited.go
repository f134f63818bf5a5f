package delivery

import (
	"hash/maphash"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"skylark/broker/schedule"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/recmark"
	"skylark/store"
)

const (
	// maxSearched bounds the queue entries that one takeover searches. Each may take 100 bytes.
	maxSearched = 1 << 19
	// searchTime is for how long after a takeover deliveries are looked up.
	searchTime = 10 * time.Minute
	// earlyMillis allows for rounding between the steady clock, by which a delay ends, and the store time.
	earlyMillis = 2
)

// inherited finds the delayed and timer messages that earlier masters delivered after they last recorded their progress.
// Such a delivery lies near the end of its queue, after the time at which it was due. So a queue is read backwards to that
// time, once, when a message for it comes due.
type inherited struct {
	store *store.MessageStore
	end   codec.PhyOffset // of the log at the takeover
	since int64           // steady ms
	seed  maphash.Seed

	mu       sync.Mutex
	queues   map[queueName]*queueSearch
	searched int
	buf      []byte
}

type queueName struct {
	topic string
	id    int32
}

type queueSearch struct {
	next codec.QueueOffset // the entry to read next
	// The place and store time of the oldest record that was read.
	at        codec.PhyOffset
	storeTime int64
	found     map[uint64][]deliveredCopy // by fingerprint, the newest first
}

type deliveredCopy struct {
	at, end   codec.PhyOffset
	origin    codec.PhyOffset // where the message waited; 0 from Java and from earlier releases
	storeTime int64
}

// inherit is called before engines start on a log that another master may have written.
func (svc *Service) inherit() {
	svc.inherited.Store(&inherited{store: svc.o.Store, end: svc.o.Store.MaxPhyOffset(), since: clock.Steady(svc.o.Clock),
		seed: maphash.MakeSeed(), queues: map[queueName]*queueSearch{}})
}

type forwarder = func(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool)

// forwardOnce returns forwardOrPostpone for an engine. For a message that was delivered before, it reports that copy. dueAt
// returns the earliest store time of a delivery.
func (svc *Service) forwardOnce(dueAt func(*codec.Message) int64) forwarder {
	return func(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool) {
		if svc.hasReplicas() { // nothing else tells apart the deliveries of messages that are equal in every field
			m.PreparedTransactionOffset = source
		}
		switch in := svc.inherited.Load(); {
		case in == nil:
		case clock.Steady(svc.o.Clock)-in.since > searchTime.Milliseconds():
			svc.inherited.CompareAndSwap(in, nil)
		case source < in.end && m.Topic != codec.TimerTopic && svc.hasReplicas(): // the timer knows what has rolled
			svc.keepInTopic(m)
			if c, ok := in.claim(m, source, dueAt(m)); ok {
				return store.PutResult{Status: store.PutOK, PhyOffset: c.at, EndOffset: c.end, Count: 1}, true
			}
		}
		return svc.forwardOrPostpone(m, topic, source)
	}
}

func (svc *Service) hasReplicas() bool {
	return svc.o.Config.Broker().EnableControllerMode || svc.timer.changed.Load() != nil
}

func numberIn(m *codec.Message, property string) int64 {
	text, _ := m.Property(property)
	n, _ := strconv.ParseInt(string(text), 10, 64) // 0 only makes a search longer
	return n
}

func timerDueAt(m *codec.Message) int64 { return numberIn(m, codec.PropTimerOutMs) }

func delayDueAt(levels schedule.Levels) func(*codec.Message) int64 {
	return func(m *codec.Message) int64 {
		return levels.DueMillis(int(numberIn(m, codec.PropDelayTimeLevel)), m.StoreTimestamp) - earlyMillis
	}
}

// claim finds a delivery of the message that waited at source. Each delivery is found once.
func (in *inherited) claim(m *codec.Message, source codec.PhyOffset, due int64) (deliveredCopy, bool) {
	if _, ok := m.Property(codec.PropUniqKey); !ok {
		return deliveredCopy{}, false // an equal message may be another one
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	name := queueName{m.Topic, m.QueueID}
	q := in.queues[name]
	if q == nil {
		q = &queueSearch{next: in.store.MaxOffset(name.topic, name.id) - 1, at: in.end, storeTime: math.MaxInt64,
			found: map[uint64][]deliveredCopy{}}
		in.queues[name] = q
	}
	first := in.store.MinOffset(name.topic, name.id)
	for ; q.next >= max(first, 0) && q.at > source && q.storeTime >= due && in.searched < maxSearched; q.next-- {
		in.searched++
		if e := in.store.QueueEntries(name.topic, name.id, q.next, 1); len(e) > 0 && e[0].PhyOffset < q.at {
			in.read(q, e[0].PhyOffset)
		}
	}
	if len(q.found) == 0 {
		return deliveredCopy{}, false
	}
	key := in.fingerprint(m)
	for i, c := range slices.Backward(q.found[key]) {
		if c.at > source && c.storeTime >= due && (c.origin == 0 || c.origin == source) {
			q.found[key] = slices.Delete(q.found[key], i, i+1)
			return c, true
		}
	}
	return deliveredCopy{}, false
}

// read notes the record at p if it is a delivery. One that cannot be read is delivered again.
func (in *inherited) read(q *queueSearch, p codec.PhyOffset) {
	q.at = p
	in.buf, _ = in.store.ReadRecord(p, in.buf)
	rec, err := codec.ParseRecord(in.buf, true)
	if err != nil || rec.PhyOffset != p {
		return
	}
	q.storeTime = rec.StoreTimestamp
	if _, waited := rec.Property(codec.PropRealTopic); waited {
		key := in.fingerprint(rec.Message())
		q.found[key] = append(q.found[key], deliveredCopy{at: p, end: p + codec.PhyOffset(rec.TotalSize),
			origin: recmark.Of(&rec).Origin(), storeTime: rec.StoreTimestamp})
	}
}

// fingerprint covers all that the deliveries of one message share. Its id alone would not do: producers reuse ids.
func (in *inherited) fingerprint(m *codec.Message) uint64 {
	var h maphash.Hash
	h.SetSeed(in.seed)
	maphash.WriteComparable(&h, [...]int64{m.BornTimestamp, int64(m.ReconsumeTimes), int64(m.Flag), int64(len(m.Body))})
	_, _ = h.Write(m.Body)
	sum := h.Sum64()
	for name, value := range codec.EachProperty(m.Properties) {
		switch string(name) {
		case codec.PropTimerEnqueueMs, codec.PropTimerDequeueMs, codec.PropTimerRollTimes, codec.PropCRC32,
			codec.PropInnerMultiQueueOffset:
		default:
			sum += maphash.Comparable(in.seed, [...]uint64{maphash.Bytes(in.seed, name), maphash.Bytes(in.seed, value)})
		}
	}
	return sum
}
