package consume

import (
	"cmp"
	"slices"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store"
)

// An offset is stale if a consumer can have it from a deleted topic, and cannot have reached it by reading the new topic of
// that name. Where both are possible, the consumer is led back: that repeats messages and skips none.

// lightKeptMillis is how long the offsets of a deleted light queue are kept at least.
const lightKeptMillis = 3_600_000

// seekMillis is how soon a pull follows its seek.
const seekMillis = 1000

// maxFetchedAhead is ten times what a Java consumer fetches of a queue before it consumes.
const maxFetchedAhead = 10_000

// maxClientIDBytes bounds what is kept of a forwarded pull.
const maxClientIDBytes = stale.MaxClientIDBytes

// NoteDeletions records where the consumers of some topics stand. It is called before their queues and offsets go.
func (svc *Service) NoteDeletions(topics []string) {
	svc.noteUnrecorded()
	svc.oweNamesakes(topics)
	for _, name := range topics {
		pulls := func(group string) bool { _, ok := svc.o.Offsets.QueryPull(group, name, 0); return ok }
		// Lite topics come in millions, and their pops keep no offsets.
		if _, _, lite := codec.SplitLiteQueue(name); !lite || slices.ContainsFunc(svc.o.Offsets.ReadersOf(name), pulls) {
			svc.o.Stale.Add(name, svc.positionsIn(name))
		}
	}
	svc.o.Stale.Save()
}

// oweNamesakes owes the broadcasting consumers of some deleted topics all messages of the next topics with those names.
// Their old offsets lead them back only in the queues that both topics have.
func (svc *Service) oweNamesakes(topics []string) {
	deleted := map[string]bool{}
	for _, name := range topics {
		if !codec.IsLMQ(name) {
			deleted[name] = true
		}
	}
	if len(deleted) == 0 || svc.o.Self.IsSlave() {
		return
	}
	var owed []stale.Reader
	for _, r := range svc.o.Stale.TakeIdle(func(r stale.Reader) bool { return deleted[r.Topic] }) {
		owed = append(owed, r.BeforeTopic())
	}
	for _, r := range svc.o.Roster.List("") {
		if deleted[r.Topic] && r.Client != "" {
			owed = append(owed, stale.Reader{Group: r.Group, ClientID: r.Client, Topic: r.Topic}.BeforeTopic())
		}
	}
	svc.o.Stale.AddIdle(stale.Always, slices.Values(owed))
}

// noteUnrecorded tells the table of the reads and deletions that it cannot have seen.
func (svc *Service) noteUnrecorded() {
	if svc.o.Self.IsSlave() || svc.o.HasReplicas != nil && svc.o.HasReplicas() {
		svc.o.Stale.NoteReplicas()
	}
	if svc.o.Self.IsSlave() || svc.o.Stale.Accounted() {
		svc.deletedEarlier.Store(new(svc.unrecordedDeletions()))
		return
	}
	for _, name := range slices.Concat(*svc.deletedEarlier.Load(), svc.unrecordedDeletions()) {
		svc.o.Stale.NoteUnrecorded(name)
		svc.o.Stale.Suspect(name, stale.Deletion{Millis: svc.o.Clock.Millis()})
	}
	svc.o.Stale.Account(svc.o.Store.UnsortedTopics())
}

// unrecordedDeletions lists the topics that an earlier release has deleted. It leaves out those that exist again, where an
// offset may well be valid.
func (svc *Service) unrecordedDeletions() (topics []string) {
	if svc.o.Stale.Accounted() {
		return nil
	}
	for name := range svc.o.Store.Deletions() {
		if !codec.IsLMQ(name) && svc.o.Topics.Get(name) == nil {
			topics = append(topics, name)
		}
	}
	return topics
}

// NoteNewStatic is called before a static topic is created. Its consumers may have read an earlier one on other brokers.
func (svc *Service) NoteNewStatic(topic string) {
	svc.noteUnrecorded()
	svc.o.Stale.Suspect(topic, stale.Deletion{Millis: svc.o.Clock.Millis(), Assumed: true})
	svc.o.Stale.Save()
}

// NoteForks is called before a mirror's topics are forced open for the source's clients, who may have read further there.
func (svc *Service) NoteForks(ends map[string]map[int32]codec.QueueOffset) {
	for topic, forks := range ends {
		svc.o.Stale.Add(topic, stale.Deletion{Millis: svc.o.Clock.Millis(), Unknown: true, Forks: forks})
	}
	svc.o.Stale.Save()
}

// NoteMoves is called before a mirror's topics open. renamed says that their source has another broker name.
func (svc *Service) NoteMoves(ends map[string]map[int32]codec.QueueOffset, renamed bool) {
	for topic, queues := range ends {
		if svc.o.Stale.NoteUnrecorded(topic); renamed {
			svc.o.Stale.Add(topic, stale.Deletion{Millis: svc.o.Clock.Millis(), Renamed: queues})
		}
		for _, group := range svc.o.Offsets.GroupsOf(topic) { // its commits here are older than its time at the source
			if s := (stale.Subscriber{Group: group, Topic: topic}); svc.o.Stale.Clusters(s, false) {
				svc.o.Stale.NoteBroadcasting(s, svc.o.Clock.Millis())
			}
		}
	}
	svc.o.Stale.Save()
}

// deletionOf returns the last deletion of a topic, or nil.
func (svc *Service) deletionOf(topic string) *stale.Topic {
	if svc.o.Self.IsSlave() {
		return svc.o.Stale.Get(topic)
	}
	return svc.o.Stale.Recall(topic)
}

func (svc *Service) positionsIn(topic string) stale.Deletion {
	d := stale.Deletion{Millis: svc.o.Clock.Millis(), Ends: map[int32]codec.QueueOffset{},
		Static: svc.o.Statics.Get(topic) != nil, Committed: map[string]bool{}}
	for _, group := range svc.o.Offsets.GroupsOf(topic) {
		d.Committed[group] = true
	}
	for _, id := range svc.o.Store.Queues(topic) {
		d.Ends[id] = svc.o.Store.MaxOffset(topic, id)
	}
	for _, group := range slices.Concat(svc.o.Offsets.ReadersOf(topic), svc.o.Consumers.GroupsOf(topic)) {
		if members := svc.o.Consumers.Get(group); members != nil && members.Broadcasting() {
			for _, id := range members.IDs() {
				d.SetMember(group, id, stale.Member{Running: true})
			}
		} else if !codec.IsPredefinedGroup(group) { // tools and mirrors choose their offsets themselves
			d.AddSpan(group, 0, stale.Span{})
			for id, end := range d.Ends {
				d.AddSpan(group, id, svc.spanOf(group, topic, id, end))
			}
		}
	}
	return d
}

// spanOf returns the offsets that the members of a clustering group may pull at or commit.
func (svc *Service) spanOf(group, topic string, id int32, end codec.QueueOffset) stale.Span {
	committed, hasCommitted := svc.o.Offsets.Query(group, topic, id)
	switch pulled, hasPulled := svc.o.Offsets.QueryPull(group, topic, id); {
	case svc.hasReset(topic, group, id, anyone):
		return stale.Span{To: end}
	case !hasPulled || svc.o.Config.Broker().SlaveReadEnable:
		return stale.Span{From: max(committed, 0), To: end}
	case !hasCommitted:
		return stale.Span{From: pulled, To: pulled}
	default:
		return stale.Span{From: min(committed, pulled), To: max(committed, pulled)}
	}
}

// SaveStale forgets the offsets that their groups have passed, and saves the others.
func (svc *Service) SaveStale() {
	if svc.noteUnrecorded(); !svc.o.Self.IsSlave() {
		svc.o.Stale.DropPassed(func(group, topic string, id int32) (codec.QueueOffset, bool) {
			at, ok := svc.o.Offsets.Query(group, topic, id)
			if !ok {
				at, ok = svc.o.Offsets.QueryPull(group, topic, id)
			}
			// A light queue is never missing from the table, so only its age shows that its deletion is over.
			if d := svc.o.Stale.Get(topic); d != nil && codec.IsLMQ(topic) && svc.o.Clock.Millis()-d.Millis() < lightKeptMillis {
				return 0, false
			}
			// A deletion removes the topic, then its queues, and then its offsets.
			return at, ok && svc.o.Topics.Get(topic) != nil && at <= svc.o.Store.MaxOffset(topic, id)
		})
	}
	svc.o.Stale.Save()
}

// noteDeleted is called for a pull whose topic does not exist.
func (q *Pull) noteDeleted() {
	deleted := q.svc.o.Stale.Get(string(q.Header.Topic))
	if deleted != nil && !q.svc.o.Self.IsSlave() && !codec.IsPredefinedGroup(q.group.Name) {
		deleted.Widen(q.group.Name, q.Header.QueueID, q.Header.QueueOffset)
	}
}

// NoteAnswer records an offset that a client has asked for, and at which it may begin.
func (svc *Service) NoteAnswer(c clients.Peer, topic string, id int32, at codec.QueueOffset) {
	svc.noteQuery(c, "", topic, id, func(r *clients.Return) {
		r.Answered = stale.Span{From: min(cmp.Or(r.Answered.From, at), at), To: max(r.Answered.To, at)}
	})
}

// NoteSeek records that a client has asked for a queue's first offset, as a lite pull consumer does before each seek.
func (svc *Service) NoteSeek(c clients.Peer, topic string, id int32) {
	svc.noteQuery(c, "", topic, id, func(r *clients.Return) { r.SeekMillis = clock.Steady(svc.o.Clock) })
}

// NoteResume records that a client has replaced the offset that it commits, as it does when it asks for its group's.
func (svc *Service) NoteResume(c clients.Peer, group, topic string, id int32) {
	if g := svc.o.Groups.Get(group); g != nil {
		svc.noteQuery(c, g.Name, topic, id, func(r *clients.Return) { r.Resumed = true })
	}
}

func (svc *Service) noteQuery(c clients.Peer, group, topic string, id int32, change func(*clients.Return)) {
	if deleted := svc.deletionOf(topic); deleted != nil && clients.SessionOf(c.Conn) != nil && deleted.HadQueue(id) &&
		svc.o.Topics.Get(topic) != nil {
		r := c.Return(group, topic, id, deleted.Millis())
		change(&r)
		c.SetReturn(group, topic, id, r)
	}
}

// checkCommit refuses a consumer's stale offset. A tool's is taken: it neither pulls, nor joins, nor commits one-way.
func (svc *Service) checkCommit(c clients.Peer, h *codec.UpdateConsumerOffsetRequestHeader, oneway bool) error {
	deleted, group := svc.deletionOf(h.Topic), h.ConsumerGroup
	if deleted == nil || clients.SessionOf(c.Conn) == nil || !deleted.Had(h.QueueID, h.CommitOffset) {
		return nil
	}
	own := c.Return(group, h.Topic, h.QueueID, deleted.Millis())
	if own.Resumed {
		return nil
	}
	// A lite pull consumer that was led back commits old offsets until it polls new messages, however far it has fetched ahead.
	repeated := oneway && own.OldCommit <= h.CommitOffset && h.CommitOffset <= own.LedFrom
	span, consumed := deleted.Span(group, h.QueueID)
	committed, hasCommitted := svc.o.Offsets.Query(group, h.Topic, h.QueueID)
	last, members := svc.o.Offsets.LastPull(group, h.Topic, h.QueueID), svc.o.Consumers.Get(group)
	unknown := deleted.UnknownTo(group, h.QueueID, hasCommitted || !oneway)
	suspect, reached := span.Has(h.CommitOffset) || unknown || consumed && oneway && !hasCommitted, committed
	if own.Begun || !suspect || !oneway && !unknown { // else another member has pulled, and may not have consumed yet
		reached = max(committed, last.Next)
	}
	switch {
	case !repeated && h.CommitOffset <= reached: // from here on it may also read from a slave
		svc.NoteResume(c, group, h.Topic, h.QueueID)
	case repeated, suspect && (oneway || last.Conn == c.ID() || members != nil && members.Has(c.Conn)):
		return refusal.Newf(codec.RespTopicNotExist, "offset %d is from before the deletion of topic %s", h.CommitOffset, h.Topic)
	}
	return nil
}

// checkStale is correctStart for a topic that was created again.
func (q *Pull) checkStale(deleted *stale.Topic) (outcome pullOutcome, done bool) {
	s := clients.Peer{Conn: q.Conn, Forwarded: q.Forwarded}
	key, topic, id, at := q.group.Name, q.topic.Name, q.Header.QueueID, max(q.requested, q.Header.QueueOffset)
	askedID, askedAt := id, at
	if q.static.queue != nil { // the client knows only the logical queue
		at, askedID, askedAt = q.Header.QueueOffset, q.asked.id, q.asked.offset
	}
	// A former master forwards all its clients on one connection, and names those that broadcast.
	clientID := string(q.Header.ProxyForwardClientID[:min(len(q.Header.ProxyForwardClientID), maxClientIDBytes)])
	broadcasts := clientID != ""
	if broadcasts {
		key += codec.TopicGroupSeparator + clientID
	}
	own := s.Return(key, topic, id, deleted.Millis())
	if own.Begun && !own.Unrecorded {
		return outcome, false
	}
	before := own
	if members := q.svc.o.Consumers.Get(q.group.Name); members != nil && !broadcasts {
		clientID, broadcasts = members.IDOf(q.Conn), members.Broadcasting()
	}
	if !own.Begun {
		asked := s.Return("", topic, askedID, deleted.Millis())
		seeks := q.isLite() && clock.Steady(q.svc.o.Clock)-asked.SeekMillis < seekMillis
		own.FirstAt, own.Chosen = at, seeks || asked.Answered.Has(askedAt)
		// Without a record, only the consumer can tell whether the query was its own.
		if own.Chosen && !own.Resumed && deleted.Unknown() && (broadcasts || q.isLite() && q.mayBroadcast()) {
			r, outcome, done := q.report()
			if done {
				return outcome, true
			}
			own.Chosen = !q.Stored && !r.Resumes(askedID, askedAt, seeks)
		}
		if seeks {
			asked.SeekMillis = 0
			s.SetReturn("", topic, askedID, asked)
		}
	}
	if own.Unrecorded = clientID == ""; broadcasts && clientID != "" {
		outcome, done = q.checkStaleMember(deleted, clientID, &own)
	} else if !own.Begun {
		outcome, done = q.checkStaleGroup(deleted, broadcasts || q.isLite() || deleted.Broadcasts(key), &own)
	}
	if own.Begun = !done; own != before {
		s.SetReturn(key, topic, id, own)
	}
	return outcome, done
}

func (q *Pull) isLite() bool { return q.Lite || q.Header.SysFlag&codec.PullFlagLitePull != 0 }

// checkStaleGroup checks the first pull of a consumer that is not known to broadcast.
func (q *Pull) checkStaleGroup(deleted *stale.Topic, mayBroadcast bool, own *clients.Return,
) (outcome pullOutcome, done bool) {
	group, topic, id, at := q.group.Name, q.topic.Name, q.Header.QueueID, own.FirstAt
	committed, hasCommitted := q.svc.o.Offsets.Query(group, topic, id)
	safe, members := max(committed, q.svc.o.Store.MinOffset(topic, id), 0), q.svc.o.Consumers.Get(group)
	span, consumed := deleted.Span(group, id)
	pushes := !own.Unrecorded && members != nil && members.Pushes() || q.Header.SysFlag&codec.PullFlagCommitOffset != 0
	unexplained := deleted.UnknownTo(group, id, hasCommitted) && !own.Chosen && !own.Resumed &&
		(pushes || q.isLite() && (!own.Unrecorded || hasCommitted))
	switch {
	case !deleted.Had(id, at), at <= safe:
	case span.Has(at), !hasCommitted && consumed && pushes, unexplained:
		if own.LedFrom, own.OldCommit = at, span.From; span.From == 0 {
			own.OldCommit = at - maxFetchedAhead
		}
		if !hasCommitted && q.static.index > 0 {
			return q.moveToGroup(), true
		}
		return q.moveTo(safe, store.GetOffsetReset), true
	case q.Header.Physical: // it comes from another broker, which sends no heartbeat
	case own.Unrecorded && mayBroadcast && !hasCommitted && !own.Chosen: // only its heartbeat tells which member it is
		now := clock.Steady(q.svc.o.Clock)
		if own.FirstMillis = cmp.Or(own.FirstMillis, now); now-own.FirstMillis < clients.HeartbeatWaitMillis {
			_, outcome = q.refuse(codec.RespSubscriptionNotExist,
				"topic "+topic+" was created again, so this offset is checked after the consumer's next heartbeat", 0)
			return outcome, true
		}
	}
	if !q.svc.o.Self.IsSlave() && (at <= safe || own.Chosen || own.Resumed) {
		deleted.Start(group, id)
	}
	return outcome, false
}

// checkStaleMember checks where a broadcasting consumer begins, or has begun before its first heartbeat.
func (q *Pull) checkStaleMember(deleted *stale.Topic, clientID string, own *clients.Return,
) (outcome pullOutcome, done bool) {
	group, id, at := q.group.Name, q.Header.QueueID, own.FirstAt
	oldest := max(q.svc.o.Store.MinOffset(q.topic.Name, id), 0)
	first := max(oldest, deleted.FirstNew(id)-maxFetchedAhead) // it drops what it has fetched
	needsAll, begun, old := deleted.Member(group, clientID, id)
	if deleted.Renamed(id, oldest) {
		needsAll, first = true, oldest
	}
	// Queries name no group, so one may have come from another part of the process while this consumer has an old offset.
	chosen := own.Chosen && !deleted.MayHold(group, clientID, id, at, oldest)
	if at > first && (begun && at == old && !chosen || !begun && (needsAll || deleted.Had(id, at) && !chosen)) {
		status := store.GetOffsetReset
		if own.LedFrom > 0 || own.Begun { // after a reset it takes the queue anew, with the offset from its file
			status = store.GetNoMatchedMessage
		}
		own.LedFrom = at
		return q.moveTo(first, status), true
	}
	if !begun && !q.svc.o.Self.IsSlave() && (needsAll || deleted.Had(id, max(at, deleted.FirstNew(id)+1))) {
		deleted.Begin(group, clientID, id, own.LedFrom)
		q.svc.o.Stale.NoteBroadcast(group, clientID, q.topic.Name, id)
	}
	return outcome, false
}
