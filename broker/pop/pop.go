package pop

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/internal/shared/queuestart"
	"skylark/store"
)

// ErrFull: more check points are open than Settings.MaxOpen.
var ErrFull = errors.New("pop: too many messages are invisible")

// Request asks for messages that become invisible to the group.
type Request struct {
	Topic, Group, AttemptID string
	QueueID                 int32 // -1: any
	MaxMsgs                 int
	Invisible               int64 // ms
	FromMax                 bool  // a new group begins with the last message
	Order                   bool
	Filter                  store.MessageFilter // nil = all
	Buf                     []byte              // memory for Response.Body
	// Lite, if not nil, yields the light queues to pop in order, in place of those of Topic.
	Lite iter.Seq[string]
	// ByPriority reads the queues in the order of Settings.HighestFirst.
	ByPriority bool
	// OneKey limits the response to one key if the group orders by key, for a consumer that works through it in sequence.
	OneKey bool
	// OnePerKey is for an orderly consumer that goes on after a failure. It gets no second message of a key or lite topic.
	OnePerKey bool
	// RetryLimit, if not nil, is the one by which the caller makes dead letters. An orderly pop goes by it if it is lower.
	RetryLimit *int32
	// MaxNew, if not 0, lowers MaxMsgs unless the request repeats an orderly attempt.
	MaxNew int
	// Withheld lists queues of Topic that are left out. Its retries are not.
	Withheld []int32
}

func (req *Request) withholds(k queueKey) bool {
	return k.topic == req.Topic && slices.Contains(req.Withheld, k.queueID)
}

// Response is what was popped.
type Response struct {
	PopTime   int64 // ms
	ReviveQID int32
	Rest      int64 // messages that the queues have besides
	Count     int
	Body      []byte // records
	Taken     []Taken
	req       *Request
	set       Settings
	table     *table
	wakeUps   int64 // of the service, before the first read
	// More tells that another pop would find something now.
	More     bool
	infos    infos
	res      store.GetResult
	held     []held
	full     bool  // the next message would not fit the frame
	repeated bool  // only the messages are taken that the request's attempt holds
	verify   bool  // a read has met damage that the store does not know of
	err      error // why something was not taken

	retryLimit int32 // of the group, in an orderly pop
	byKey      bool  // the group wants the order by key
	stuck      bool  // a read of the queue at hand has got nowhere
}

// Taken is what came from one queue.
type Taken struct {
	Topic   string
	QueueID int32
	Count   int
	Bytes   int
}

// Info gives the three info strings of the answer.
func (r *Response) Info() (start, msgs, order string) {
	text := func(entries []byte) string { return strings.TrimSuffix(string(entries), ";") }
	return text(r.infos.start), text(r.infos.msgs), text(r.infos.order)
}

// room is how many more messages the response may take.
func (r *Response) room() int {
	if r.req.MaxNew > 0 && !r.repeated {
		return min(r.req.MaxNew, r.req.MaxMsgs) - r.Count
	}
	return r.req.MaxMsgs - r.Count
}

// errSameName: a check point of this queue, offset and pop time is open; a message whose invisible time was changed in
// this millisecond, say, that is popped again because a crash has taken the group's offset back.
var errSameName = errors.New("the same messages were popped in this millisecond")

// maxSameName bounds how much later than now a pop is dated because of that, in ms.
const maxSameName = 100

// Pop takes messages. It may wait for the disk. The error is about the broker; finding nothing is none.
func (s *Service) Pop(req *Request) (resp *Response, err error) {
	for now, later := s.o.Clock.Millis(), int64(0); later < maxSameName; later++ {
		if resp, err = s.pop(req, now+later); !errors.Is(err, errSameName) {
			break
		}
	}
	return resp, err
}

func (s *Service) pop(req *Request, popTime int64) (*Response, error) {
	t, err := s.serving()
	if err != nil {
		return nil, err
	}
	resp := &Response{table: t, PopTime: popTime, ReviveQID: codec.PopOrderReviveQueue, req: req, Body: req.Buf[:0],
		set: s.o.Settings(), wakeUps: s.wakeUps.Load()}
	if req.Order {
		if resp.retryLimit, _ = s.o.RetryLimit(req.Group); req.RetryLimit != nil {
			resp.retryLimit = min(resp.retryLimit, max(*req.RetryLimit, 0))
		}
		resp.byKey = req.Lite == nil && s.ordersByKey(req.Group)
	} else {
		resp.ReviveQID = int32(s.pops.Add(1) % uint32(max(s.o.ReviveQueues, 1)))
		if s.Open() >= resp.set.MaxOpen {
			return nil, fmt.Errorf("%w: %d pops are open", ErrFull, resp.set.MaxOpen)
		}
	}
	if s.popRepeated(resp); resp.Count == 0 {
		s.popNew(resp)
	}
	if resp.Count == 0 && resp.err != nil {
		return nil, resp.err
	}
	return resp, nil
}

// popRepeated gives a repeated orderly request the messages of its first response, and no others.
func (s *Service) popRepeated(resp *Response) {
	req := resp.req
	if !req.Order || req.AttemptID == "" {
		return
	}
	resp.repeated = true
	for _, k := range s.heldBy(req) {
		s.popQueue(resp, k.topic, k.queueID)
	}
	resp.repeated = false
}

// reads reports whether a queue is one of those that the request asks for.
func (req *Request) reads(k queueKey) bool {
	if req.Lite != nil {
		parent, _, ok := codec.SplitLiteQueue(k.topic)
		return ok && parent == req.Topic
	}
	if k.topic == req.Topic {
		return req.QueueID < 0 || req.QueueID == k.queueID
	}
	return codec.NormalTopicOf(k.topic, k.group) == req.Topic
}

// queuesOf yields the queues that a request asks for, with those of its retries.
func (s *Service) queuesOf(req *Request) iter.Seq[queueKey] {
	return func(yield func(queueKey) bool) {
		if req.Lite != nil {
			req.Lite(func(name string) bool { return yield(queueKey{name, req.Group, 0}) })
			return
		}
		for _, topic := range append(s.RetryTopics(req.Topic, req.Group), req.Topic) {
			for id := range s.o.TopicQueues(topic) {
				if (topic != req.Topic || req.QueueID < 0 || req.QueueID == id) && !yield(queueKey{topic, req.Group, id}) {
					return
				}
			}
		}
	}
}

func (s *Service) popNew(resp *Response) {
	req, set, r := resp.req, &resp.set, rand.IntN(100<<16)
	if req.Lite != nil {
		s.popLite(resp)
		return
	}
	if req.ByPriority {
		set.FromRetryPercent = set.PriorityRetryPercent
	}
	retryFirst := r%100 < set.FromRetryPercent || req.Order // an orderly group has retries only from the time before it was one
	if retryFirst {
		s.popRetries(resp, r)
	}
	if req.QueueID < 0 {
		s.popTopic(resp, req.Topic, r)
	} else {
		s.popQueue(resp, req.Topic, req.QueueID)
	}
	if !retryFirst && resp.room() > 0 {
		s.popRetries(resp, r)
	}
}

// popRetries takes from one retry topic at most, because clients tell only normal queues from retry queues. The settings
// choose which is read first. The other is read too, so that no change of them strands a message.
func (s *Service) popRetries(resp *Response, r int) {
	names := retryTopics(resp.req.Topic, resp.req.Group, !resp.set.RetryV2 || resp.set.ReadRetryV1 && r%2 == 0)
	before := resp.Count
	if s.popTopic(resp, names[0], r); resp.Count == before {
		s.popTopic(resp, names[1], r)
	}
}

func retryTopics(topic, group string, v1First bool) [2]string {
	v1, v2 := codec.PopRetryTopicV1(topic, group), codec.PopRetryTopicV2(topic, group)
	if v1First {
		return [2]string{v1, v2}
	}
	return [2]string{v2, v1}
}

func (s *Service) popTopic(resp *Response, topic string, r int) {
	n := s.o.TopicQueues(topic)
	for i := range n {
		switch {
		case !resp.req.ByPriority:
			i = (int32(r) + i) % n
		case resp.set.HighestFirst:
			i = n - 1 - i
		}
		s.popQueue(resp, topic, i)
	}
}

// popQueue takes from one queue what the answer has room for.
func (s *Service) popQueue(resp *Response, topic string, queueID int32) {
	req, key := resp.req, queueKey{topic, resp.req.Group, queueID}
	if req.withholds(key) {
		return
	}
	q := s.lockQueue(key)
	defer q.mu.Unlock()
	if req.Order && req.Lite == nil {
		q.ordering.Store(true)
		defer q.ordering.Store(false)
		if s.awaitsUnlock(q) {
			return
		}
	}
	s.advance(q)
	at := s.position(q, req)
	end := s.o.Store.MaxOffset(topic, queueID)
	keyed, err := s.checkKeyed(resp.table, q, resp.byKey)
	if err != nil || !keyed && resp.table.atLimit(q, &resp.set) {
		resp.Rest, resp.err = resp.Rest+int64(max(end-at, 0)), cmp.Or(err, resp.err)
		q.throttled = err == nil && end > at
		s.activate(q)
		return
	}
	if s.acting.Load() { // the end of an order by key moves the offset there
		at = max(at, s.committed(key))
	}
	if at != q.own && at < end && req.Lite == nil {
		s.noteForeignCommit(q)
	}
	if req.Order && !keyed && s.order.blocked(req.AttemptID, q.queueKey, req.Invisible) {
		return // its rest wakes nobody: nobody can have it
	}
	if keyed || resp.byKey && !resp.repeated && len(q.wait) == 0 {
		q.next = -1
		s.popKeyed(resp, q, s.committed(q.queueKey))
		return
	}
	if resp.full || resp.room() <= 0 {
		resp.Rest += int64(max(end-at, 0))
		resp.More = resp.More || end > at
		return
	}
	s.read(resp, q, at)
}

// read takes messages from an offset on, or moves the group over those that it cannot have. Called with q.mu.
func (s *Service) read(resp *Response, q *queue, at codec.QueueOffset) {
	req, res, topic, queueID := resp.req, &resp.res, q.topic, q.queueID
	pick := selection{start: at, end: math.MaxInt64, room: resp.room(), filter: req.Filter}
	if req.Order {
		pick.acked, pick.end = s.order.window(q.queueKey, at, resp.repeated)
		pick.withKeys, pick.distinct = len(pick.acked) > 0 || req.OnePerKey, req.OnePerKey
		if req.OnePerKey && req.Lite != nil {
			pick.room = 1
		}
	} else if !q.unordered {
		pick.acked, _ = s.order.window(q.queueKey, at, false)
	}
	q.unordered = !req.Order && len(pick.acked) == 0
	get := s.getRequest(resp, q, at, pick.room+len(pick.acked))
	s.o.Store.Get(get, res)
	switch res.Status {
	case store.GetOffsetTooSmall, store.GetOffsetOverflowBadly, store.GetOffsetFoundNull:
		s.o.Log.Warn("pop offset is outside its queue", "topic", topic, "group", req.Group, "queueId", queueID, "offset",
			int64(at), "corrected", int64(res.NextOffset))
		res.Messages.Release()
		at = res.NextOffset
		q.wait, q.next = q.wait[:0], -1
		s.commit(q, at)
		if get.Offset, pick.start, pick.end = at, at, math.MaxInt64; res.Status == store.GetOffsetOverflowBadly {
			get.MaxMsgs, pick.acked = pick.room, nil // other messages will get those offsets
		}
		s.o.Store.Get(get, res)
	}
	defer res.Messages.Release()
	switch res.Status {
	case store.GetFound:
		if resp.Count > 0 && len(resp.Body)+res.Messages.Size() > codec.MaxRecordsBytes {
			resp.Rest += int64(max(res.MaxOffset-at, 0))
			resp.full, resp.More = true, true
			return
		}
		if err := s.take(resp, q, &pick); errors.Is(err, errDamagedBatch) {
			s.read(resp, q, at)
			return
		} else if err != nil {
			resp.err = err
			resp.Rest += int64(max(res.MaxOffset-at, 0)) // nobody is woken for what cannot be had
			return
		}
	case store.GetUnavailable:
		resp.err = res.Err
	case store.GetNoMatchedMessage, store.GetOffsetFoundNull, store.GetMessageWasRemoving, store.GetNoMatchedLogicQueue:
		s.skip(q, req.Order, at, res.NextOffset)
	}
	if req.Filter != nil && s.o.Filtered != nil && res.NextOffset > at { // also if all were taken: tags can share a hash
		s.o.Filtered(GroupQueue{topic, q.group, queueID}, req.Filter, at, res.NextOffset)
	}
	if left := int64(res.MaxOffset - res.NextOffset); left > 0 {
		resp.Rest, resp.More = resp.Rest+left, resp.More || res.NextOffset != at
	}
}

func (s *Service) getRequest(resp *Response, q *queue, at codec.QueueOffset, n int) *store.GetRequest {
	get := &store.GetRequest{Topic: q.topic, QueueID: q.queueID, Offset: at, MaxMsgs: n,
		MaxBytes: max(codec.MaxRecordsBytes-len(resp.Body), 1), Filter: resp.req.Filter, AllowCold: true, NoPause: true,
		Verify: resp.verify}
	if s.o.RetryFilter != nil && codec.IsRetryTopic(q.topic) {
		get.Filter = s.o.RetryFilter(q.topic, q.group, get.Filter)
	}
	return get
}

// getOne reads the first message from an offset on that passes a filter, which may be nil. The caller releases it.
func (s *Service) getOne(k queueKey, at codec.QueueOffset, filter store.MessageFilter) *store.GetResult {
	res := new(store.GetResult)
	s.o.Store.Get(&store.GetRequest{Topic: k.topic, QueueID: k.queueID, Offset: at, MaxMsgs: 1, Filter: filter,
		AllowCold: true, NoPause: true, Verify: true}, res)
	return res
}

// skip moves a group over messages that its filter does not want.
func (s *Service) skip(q *queue, ordered bool, at, next codec.QueueOffset) {
	switch {
	case next <= at:
	case ordered:
		s.commit(q, next)
	default:
		s.later(q, waiting{next: next})
	}
}

// position is where a group pops next. Called with q.mu.
func (s *Service) position(q *queue, req *Request) codec.QueueOffset {
	if at, ok := s.o.Offsets.TakeReset(q.topic, q.group, q.queueID); ok {
		s.order.clear(q.queueKey)
		if s.table.Load().keyedOf(q.queueKey) != nil {
			s.noteMove(q, noteReset)
		}
		q.wait, q.next = q.wait[:0], -1
		if s.commit(q, at); req.Lite != nil { // a subscription that skips messages does not save its offset
			q.unnoted, q.noted = true, -1
		}
		return at
	}
	at, ok := s.o.Offsets.Query(q.group, q.topic, q.queueID)
	if !ok {
		at = s.initial(q, req)
		s.commit(q, at)
	}
	return max(at, q.next)
}

// initial is where a group begins that has no offset (Java getInitOffset): a group that begins at the end gets the last
// message too, and all of a queue that is young or newer than the group.
func (s *Service) initial(q *queue, req *Request) codec.QueueOffset {
	lo := max(s.o.Store.MinOffset(q.topic, q.queueID), 0)
	if !req.FromMax || codec.IsRetryTopic(q.topic) {
		return lo
	}
	end := s.o.Store.MaxOffset(q.topic, q.queueID)
	joined := s.o.Offsets.Joined(q.group, q.topic, s.o.Store.MaxPhyOffset())
	if logStart, _ := s.logBounds(); queuestart.IsNew(s.o.Store, q.topic, q.queueID, lo, joined, logStart) {
		return lo
	}
	if s.o.Settings().InitByMemory && lo <= 0 && s.o.Store.CheckInMemory(q.topic, q.queueID, 0) {
		return 0
	}
	if s.o.OwedFrom != nil {
		if at, ok := s.o.OwedFrom(q.group, q.topic, q.queueID); ok && at < end {
			return at
		}
	}
	if at, ok := s.o.Offsets.Query(q.group, q.topic, q.queueID); ok { // whatever has just ended the debt has stored it
		return at
	}
	return max(end-1, 0)
}

// Has tells whether a group would find something in a queue, or in any.
func (s *Service) Has(topic, group string, queueID int32, order bool, attemptID string) bool {
	return s.Matches(&Request{Topic: topic, Group: group, QueueID: queueID, Order: order, AttemptID: attemptID}, 0)
}

// Ends sums up the ends of all queues that a group's pop looks at: it changes when a message arrives.
func (s *Service) Ends(topic, group string, queueID int32) (sum int64) {
	for k := range s.queuesOf(&Request{Topic: topic, Group: group, QueueID: queueID}) {
		sum += int64(s.o.Store.MaxOffset(k.topic, k.queueID))
	}
	return sum
}

// RetryTopics are those that a group's pops of a topic read. New retries go to the first, which need not exist yet.
func (s *Service) RetryTopics(topic, group string) []string {
	names := retryTopics(topic, group, !s.o.Settings().RetryV2)
	if s.o.TopicQueues(names[1]) == 0 {
		return names[:1]
	}
	return names[:]
}

// Position is where a group stands in a queue: behind what was popped. ok is false when it has never popped there; then
// it is the begin of the queue.
func (s *Service) Position(topic, group string, queueID int32) (at codec.QueueOffset, ok bool) {
	at, ok = s.o.Offsets.Query(group, topic, queueID)
	if !ok {
		at = max(s.o.Store.MinOffset(topic, queueID), 0)
	}
	if q := s.peekQueue(queueKey{topic, group, queueID}); q != nil && !s.o.Offsets.HasReset(topic, group, queueID) {
		q.mu.Lock()
		defer q.mu.Unlock()
		at, ok = max(at, q.next), ok || q.next >= 0
	}
	return at, ok
}
