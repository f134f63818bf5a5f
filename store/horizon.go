package store

import (
	"bytes"
	"errors"
	"strconv"
	"sync"

	"skylark/codec"
	"skylark/internal/cowtable"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// Horizon hides the messages of a topic that were stored before a time and lie before an offset of the log.
type Horizon = base.Horizon

// horizons are in memory only. Reads compare each record with them, so they hold from the moment that they are set. The
// floors of the queues follow: they give MinOffset, and spare a reader the walk over hidden records.
type horizons struct {
	mu      sync.Mutex // for changes
	byTopic cowtable.Table[Horizon]
	cutting func(PhyOffset) error // Listener.Cutting
}

// SetHorizon hides the older messages of a topic from Get and the queries by key until the store is closed. It covers their
// entries in light queues, and their retries. ReadRecord, FindRecord and QueueEntries hide nothing; their callers ask
// Hidden. It does not wait.
func (s *MessageStore) SetHorizon(topic string, h Horizon) {
	s.horizons.mu.Lock()
	defer s.horizons.mu.Unlock()
	if h.Before <= 0 {
		s.horizons.byTopic.Set(topic, nil)
	} else if h != s.Horizon(topic) {
		s.horizons.byTopic.Set(topic, new(h))
	}
}

// Horizon returns that of a topic, or of the parent of a lite queue. It takes no lock.
func (s *MessageStore) Horizon(topic string) Horizon {
	if s.horizons.byTopic.Len() == 0 {
		return Horizon{}
	}
	if parent, _, ok := codec.SplitLiteQueue(topic); ok {
		topic = parent
	}
	if h := s.horizons.byTopic.Get(topic); h != nil {
		return *h
	}
	return Horizon{}
}

// RaiseStoreTime gives the later puts of this run a store time of at least millis, whatever the clock says.
// It returns the end of the earlier ones.
func (s *MessageStore) RaiseStoreTime(millis int64) PhyOffset { return s.cl.RaiseTime(millis) }

var retryPrefix = []byte(codec.RetryTopicPrefix)

// Hidden reports whether a record lies behind a horizon. It does not wait.
func (s *MessageStore) Hidden(rec *codec.Record) bool {
	if s.horizons.byTopic.Len() == 0 {
		return false
	}
	hides := func(topic []byte) bool {
		h := s.horizons.byTopic.GetBytes(topic)
		return h != nil && s.hides(*h, rec)
	}
	if hidden := hides(rec.Topic); hidden || !bytes.HasPrefix(rec.Topic, retryPrefix) {
		return hidden
	}
	stamp, _ := rec.Property(codec.PropOriginStored) // Java's retries lack it
	digits, topic, ok := bytes.Cut(stamp, []byte(" "))
	if !ok {
		return hides(retryOrigin(rec))
	}
	millis, err := strconv.ParseInt(string(digits), 10, 64)
	h := s.horizons.byTopic.GetBytes(topic)
	return h != nil && (err == nil && millis < h.Before || s.hides(*h, rec))
}

func (s *MessageStore) hides(h Horizon, rec *codec.Record) bool {
	if rec.PhyOffset < base.ImportedFrom {
		return h.Hides(rec.StoreTimestamp, int64(rec.PhyOffset))
	}
	k := base.QueueKey{Topic: string(rec.Topic), QueueID: rec.QueueID}
	for _, a := range s.archives.all {
		if hidden, ok := a.HidesImported(k, int64(rec.QueueOffset), rec.StoreTimestamp, h); ok {
			return hidden
		}
	}
	return rec.StoreTimestamp < h.Before // its segment has just been deleted
}

// originGroup is the property that names the group of a retry if the name of its topic does not tell.
const originGroup = "ORIGIN_GROUP"

// retryOrigin returns the topic that a record of a retry topic came from, or nil if that is not certain. A pull's retry
// names it in a property, and a pop's lies in %RETRY%group+topic or %RETRY%group_topic. Properties may be left over from an
// earlier life of the message.
func retryOrigin(rec *codec.Record) []byte {
	name := rec.Topic[len(retryPrefix):]
	if _, topic, ok := bytes.Cut(name, []byte("+")); ok {
		return topic
	}
	named, _ := rec.Property(codec.PropRetryTopic)
	group, _ := rec.Property(originGroup)
	_, popped := rec.Property(codec.PropFirstPopTime)
	_, topic, ambiguous := bytes.Cut(name, []byte("_"))
	switch rest, ok := bytes.CutPrefix(name, group); {
	case !ambiguous || len(rest) == 0 || named != nil && !popped:
		return named
	case named != nil:
		return nil
	case ok && len(group) > 0 && rest[0] == '_':
		return rest[1:]
	case !bytes.Contains(topic, []byte("_")):
		return topic
	}
	return nil
}

func (s *MessageStore) hiddenBytes(b []byte) bool {
	if s.horizons.byTopic.Len() == 0 {
		return false
	}
	rec, err := codec.ParseRecord(b, false)
	return err == nil && s.Hidden(&rec)
}

// watchHorizon prepares hidden. Light queues and retry topics hold the messages of any topic.
func (g *getter) watchHorizon() {
	if topic := g.head.Topic; g.s.horizons.byTopic.Len() > 0 && !g.req.IncludeHidden {
		g.horizon, g.mixed = g.s.Horizon(topic), codec.IsLMQ(topic) || codec.IsRetryTopic(topic)
		g.hiding = g.mixed || g.horizon.Before > 0
	}
}

func (g *getter) hidden(b []byte) bool {
	if g.mixed || record.PhyOffset(b) >= base.ImportedFrom {
		return g.s.hiddenBytes(b)
	}
	return g.horizon.Hides(record.StoreTimestamp(b), record.PhyOffset(b))
}

// floor returns that of a queue if it still holds, and else the zero value.
func (s *MessageStore) floor(head *queue.Head) queue.Floor {
	f, h := head.Floor(), s.Horizon(head.Topic)
	if f != nil && f.Changes == s.changesOf(head) && f.Before <= h.Before && f.All <= h.All {
		return *f
	}
	return queue.Floor{}
}

func (s *MessageStore) changesOf(head *queue.Head) uint64 {
	return s.cl.Cuts() + head.Resets()
}

// floorOffset is the first offset that no horizon is known to hide, in a queue that ends at end.
func (s *MessageStore) floorOffset(cq queue.Queue, end int64) int64 {
	if head := cq.Info(); head.Floor() != nil {
		return min(s.floor(head).Offset, end)
	}
	return 0
}

// SkipHidden moves MinOffset of a topic's queues behind the messages that its horizon hides. Without download it passes only
// whole objects of tiered storage. It may wait for the disk.
func (s *MessageStore) SkipHidden(topic string, download bool) (err error) {
	h := s.Horizon(topic)
	if h.Before == 0 {
		return nil
	}
	for _, id := range s.queues.QueueIDs(topic) {
		if cq := s.queues.Lookup(topic, id); cq != nil {
			err = errors.Join(err, s.raiseFloor(cq, h, download && err == nil))
		}
	}
	return err
}

func (s *MessageStore) raiseFloor(cq queue.Queue, h Horizon, download bool) (err error) {
	head := cq.Info()
	f := queue.Floor{Horizon: h, Changes: s.changesOf(head), First: s.firstFrom(cq, 0),
		Restorations: s.repairs.Restorations(), Final: download && s.reput.where() >= h.End}
	old := s.floor(head)
	if old.Before > h.Before || old.All > h.All ||
		old.Final && old.Horizon == h && old.First == f.First && old.Restorations == f.Restorations {
		return nil
	}
	f.Offset = old.Offset
	if end, ok := queue.HiddenEnd(s.cl, cq, h, f.Offset); ok {
		f.Offset = end
	} else {
		for _, a := range s.archives.all {
			end, failed := a.HiddenEnd(head.QueueKey, h, f.Offset, download)
			f.Offset, err = end, errors.Join(err, failed)
		}
	}
	f.Final = f.Final && err == nil
	for { // another search may have ended meanwhile
		was := head.Floor()
		if s.floor(head).Offset > f.Offset || head.ReplaceFloor(was, new(f)) {
			return err
		}
	}
}
