package pop

import (
	"errors"
	"fmt"
	"hash/fnv"
	"strconv"
	"time"

	"skylark/codec"
	"skylark/codec/fastjson"
	"skylark/internal/shared/storeerr"
	"skylark/store"
)

// A slave that acts as master (enableSlaveActingMaster) serves POP although nothing can be put into its log, which is a
// copy of the master's: what is put goes to another broker of the topic (enableRemoteEscape, Java EscapeBridge), whose
// revive service reads the messages here and returns them to its own queues of the group's retry topic.
//
//   - A check point is in memory first, as with enablePopBufferMerge, and is given away when it has stayed there for a
//     while or is nearly due. The group's offset waits for it, so that a slave that dies, or a master that comes back, pops
//     its messages again: none is lost.
//   - An ack of what is in memory stays there; others follow their check point, in the background. What is lost of them
//     makes messages come again.
//   - Check points and acks of the master that come out of the timer here, or are in the revive queues still, go to the same
//     broker and the same queue as the acks that follow them: it is chosen by the check point's name (Java: any, so that
//     acks miss their check point and messages come twice).

// Errors of a slave that acts as master, and of Options.Fetch.
var (
	// ErrElsewhere: the check point is on another broker, which cannot be asked for another time.
	ErrElsewhere = errors.New("pop: the check point is on another broker, its time cannot be changed")
	// ErrGone: there is no such message any more.
	ErrGone = errors.New("pop: no such message any more")
	// errNotHere: a check point of another broker, of a topic that this one does not have (yet).
	errNotHere = errors.New("pop: this broker does not have the topic of another broker's check point")
)

const (
	// maxAway bounds the acks that wait for their way to another broker, about 300 bytes each.
	maxAway = 1 << 16
	// remoteAckWait is how long a check point of another broker waits here for its acks: all come over the network, and
	// when the other one has just begun to act, long after their time.
	remoteAckWait = 5 * time.Second
	// strangerLimit is how often a message of another broker is returned to a group that is not known here (Java
	// SubscriptionGroupConfig.retryMaxTimes).
	strangerLimit = 16
)

// RecordName is the name of the check point that a record of the revive topic belongs to.
type RecordName struct {
	Topic string // that consumers know
	Hash  uint64 // of the whole name
}

// awayAck is an ack that waits for its way to another broker.
type awayAck struct {
	name RecordName
	m    *codec.Message
}

// name is what names the check point to other brokers.
func (k key) name() RecordName {
	h := fnv.New64a()
	for _, s := range []string{k.topic, k.group, strconv.Itoa(int(k.queueID)), strconv.FormatInt(int64(k.start), 10),
		strconv.FormatInt(k.popTime, 10)} {
		_, _ = h.Write(append([]byte(s), 0)) // never fails
	}
	return RecordName{Topic: codec.NormalTopicOf(k.topic, k.group), Hash: h.Sum64()}
}

// NameOf reads the name out of the body of a record of the revive topic.
func NameOf(record []byte) (RecordName, error) {
	var a ackRecord // its fields are in both kinds
	if err := fastjson.Unmarshal(record, &a); err != nil {
		return RecordName{}, err
	}
	if a.Topic == "" || a.Group == "" {
		return RecordName{}, errors.New("pop: record without topic or group")
	}
	return a.key().name(), nil
}

// Acting tells that this slave serves POP.
func (s *Service) Acting() bool { return s.acting.Load() }

// ackAway has an ack follow its check point to another broker.
func (s *Service) ackAway(name RecordName, m *codec.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.away) >= maxAway {
		return ErrFull
	}
	s.away = append(s.away, awayAck{name, m})
	return nil
}

// sendAcks gives away the acks that wait, in their order.
func (s *Service) sendAcks() {
	s.mu.Lock()
	list := s.away
	s.away = nil
	s.mu.Unlock()
	for i := range list {
		if err := s.o.Elsewhere(list[i].name, list[i].m); err != nil {
			s.o.Log.Warn("acks wait, no other broker takes them", "acks", len(list)-i, "error", err)
			s.mu.Lock()
			s.away = append(list[i:], s.away...)
			s.mu.Unlock()
			return
		}
	}
}

func (s *Service) putElsewhere(ck *CheckPoint) error {
	m, err := s.checkPointRecord(ck, 0)
	if err != nil {
		return err
	}
	return s.o.Elsewhere(ck.key().name(), m)
}

// handOn gives away the check points that the master has left in the revive queues, with their acks. The timer gives away
// the others itself, so they are only forgotten when their time is over.
func (s *Service) handOn(t *table) {
	var err error
	for _, e := range s.expire(t) {
		e.d.Lock()
		ck, here := s.checkPointOf(e), e.reviveAt >= 0
		if e.d.Unlock(); here && err == nil && !s.outdated(&ck, e.phy) {
			err = s.putElsewhere(&ck)
		}
		if e.d.Lock(); !here || err == nil {
			e.d.settle(e.open, e.all())
		}
		e.d.Unlock()
	}
	if err != nil {
		s.o.Log.Warn("check points of the master wait, no other broker takes them", "error", err)
	}
}

// own tells that a check point is of this broker.
func (s *Service) own(ck *CheckPoint) bool {
	return ck.BrokerName == "" || ck.BrokerName == s.o.BrokerName
}

// hadName reports whether the store has or had a name.
func (s *Service) hadName(name string) bool {
	return name == s.o.BrokerName || s.o.HadName != nil && s.o.HadName(name)
}

// currentName translates the broker name in a record that this store wrote under a former name. Records that came over the
// network are of the broker that has the name now.
func (s *Service) currentName(r *logRecord, name string) string {
	if r.isLocal() && s.hadName(name) {
		return s.o.BrokerName
	}
	return name
}

// original reads a message of a check point; nil: it was deleted or is damaged.
func (s *Service) original(ck *CheckPoint, at codec.QueueOffset) ([]byte, error) {
	if !s.own(ck) {
		if s.o.Fetch == nil {
			return nil, errNotHere
		}
		raw, err := s.o.Fetch(ck.BrokerName, ck.Topic, ck.QueueID, at)
		if errors.Is(err, ErrGone) {
			return nil, nil
		}
		return raw, err
	}
	if entries := s.o.Store.QueueEntries(ck.Topic, ck.QueueID, at, 1); len(entries) > 0 {
		if raw, err := s.o.Store.ReadRecord(entries[0].PhyOffset, nil); !storeerr.IsGone(err) {
			return raw, err
		}
	}
	// An archive may have it. Get also tells whether it is gone or only unreadable now.
	res := s.getOne(ck.queue(), at, nil)
	defer res.Messages.Release()
	switch {
	case at < res.HiddenEnd:
		return nil, errHidden
	case res.Err != nil:
		return nil, res.Err
	case at < res.MinOffset || at >= res.MaxOffset:
		return nil, nil
	case res.NextOffset > at && res.Status != store.GetOffsetFoundNull:
		if res.NextOffset-codec.QueueOffset(res.Count) > at { // it has expired, or compaction has removed it
			return nil, nil
		}
		return res.Messages.TryAppendTo(nil)
	}
	return nil, fmt.Errorf("pop: offset %d of queue %d of %s cannot be read", at, ck.QueueID, ck.Topic)
}
