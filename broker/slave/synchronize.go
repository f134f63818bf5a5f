package slave

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"skylark/broker/group"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/schedule"
	"skylark/broker/statictopic"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/clock"
	"skylark/internal/shared/tablesync"
	"skylark/internal/tablelog"
	"skylark/store/timer"
)

const (
	// Interval is how often everything is copied (Java 4.x: 10 s, 5.x: 60 s).
	Interval = 10 * time.Second
	// TimerInterval is how often the timer's progress is (Java 5.x: 3 s), and that of delayed messages.
	TimerInterval = 3 * time.Second
	// OffsetsInterval is how often a Skylark master is asked whether consumer offsets have changed: what was consumed since
	// comes again after a failover.
	OffsetsInterval = time.Second
	// offsetsShare bounds the time that this takes, on the master and here: a round that took d is followed by a pause of
	// offsetsShare·d at least, so that large tables are copied less often.
	offsetsShare = 20
	// offsetsTimeout bounds such a round: it must not hold up the others.
	offsetsTimeout = 3 * time.Second
	// callTimeout bounds one request; a table of some MiB takes a while.
	callTimeout = 10 * time.Second
	// maxTellMaster bounds the offsets that are given back to a master in one round.
	maxTellMaster = 10_000
)

// FieldMark is a field of GET_ALL_CONSUMER_OFFSET among Skylark brokers, both ways: what offset.Manager.Mark says. A master
// answers with an empty body if its mark is the one that the slave names. Java's masters pass over it.
const FieldMark = "skylarkOffsetsMark"

// Fields of GET_ALL_TOPIC_CONFIG among Skylark brokers. Java's masters ignore the first and do not send the second.
const (
	// FieldReplicaOf, in the request, is Options.Group. The master reports later changes on the same connection.
	FieldReplicaOf = "skylarkReplicaOf"
	// FieldDeletions, in the response, is a JSON object: for each deleted topic, the end of the log at its deletion. In a
	// request it asks for that without FieldReplicaOf.
	FieldDeletions = "skylarkDeletions"
)

// noMark is one that no offsets have.
const noMark = "-"

// Options of the service: the tables it keeps, and how to reach the master.
type Options struct {
	Client *client.Client
	Clock  clock.Clock
	Log    *slog.Logger
	// Master is the address of the master's broker, "" while it is unknown.
	Master func() string

	Statics  *statictopic.Manager // may be nil
	Topics   *topic.Manager
	Groups   *group.Manager
	Offsets  *offset.Manager
	Schedule *schedule.ScheduleMessageService
	Modes    *pop.ModeManager
	Timer    *timer.TimerMessageStore // nil without timerWheelEnable
	// Acting tells that this broker delivers delayed and timed messages itself: their progress is ours then.
	Acting func() bool
	// AwaitLog, if not nil, is called between fetching progress and taking it over. It fails unless this replica has the
	// log that the progress refers to.
	AwaitLog func(ctx context.Context) error
	// LastLeader tells that the store was imported from a leader of a DLedger group.
	LastLeader bool
	// Group names the cluster and broker name of this replica.
	Group string
	// TopicsCopied, if not nil, gets the version and the deletions that come with the master's topics, before these take
	// effect. It reports whether it has deleted anything.
	TopicsCopied func(version body.DataVersion, deletions map[string]codec.PhyOffset) (deleted bool, err error)
}

// SlaveSynchronize copies tables when it is told to. Its methods may be called from several goroutines.
type SlaveSynchronize struct {
	o Options

	mu        sync.Mutex                 // one round at a time
	master    string                     // of the last round
	conn      *client.Conn               // on which the topics were copied last
	deletions map[string]codec.PhyOffset // that came with them
	before    offset.Table
	mark      string           // of before, "" if the master does not say any
	due       time.Time        // of the next SyncOffsets
	topics    body.DataVersion // as the master said last
	groups    body.DataVersion
	failing   map[string]string // step → what was logged last
	timer     heldCheckpoint
	versions  map[string]bool // steps that the master does not know

	topicMirror  tablelog.Mirror[tablelog.Topic]
	groupMirror  tablelog.Mirror[tablelog.Group]
	offsetMirror tablelog.Mirror[tablelog.Offsets]
}

// New makes the service.
func New(o Options) *SlaveSynchronize {
	if o.AwaitLog == nil {
		o.AwaitLog = func(context.Context) error { return nil }
	}
	return &SlaveSynchronize{o: o, failing: map[string]string{}, versions: map[string]bool{}}
}

// SyncAll copies all tables now; false if a step failed or there is no master.
func (s *SlaveSynchronize) SyncAll(ctx context.Context) bool {
	addr := s.o.Master()
	if addr == "" {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if addr != s.master {
		s.master, s.mark = addr, ""
		clear(s.versions)
	}
	ok := s.step(ctx, "topics", s.syncTopics)
	ok = s.step(ctx, "consumer offsets", s.syncAllOffsets) && ok
	ok = s.step(ctx, "subscription groups", s.syncGroups) && ok
	ok = s.step(ctx, "request modes", s.syncModes) && ok
	if !s.o.Acting() {
		ok = s.step(ctx, "delay offsets", s.syncDelayOffsets) && ok
		ok = s.step(ctx, "timer checkpoint", s.syncTimer) && ok
		ok = s.step(ctx, "timer metrics", s.syncTimerMetrics) && ok
	}
	return ok
}

// SyncTopics copies only the topics and their deletions; false if that failed or there is no master.
func (s *SlaveSynchronize) SyncTopics(ctx context.Context) bool {
	return s.syncOne(ctx, "topics", s.syncTopics)
}

// PeekTopics adds the topics that this broker lacks, from a master that does not expect to be polled.
func (s *SlaveSynchronize) PeekTopics(ctx context.Context) bool {
	return s.syncOne(ctx, "topics", func(ctx context.Context) error {
		var theirs tablelog.Mirror[tablelog.Topic]
		if _, _, err := tablesync.Fetch(ctx, s.o.Client, s.o.Master(), codec.ReqGetAllTopicConfig, &theirs); err != nil {
			return err
		}
		missing := theirs.Table()
		maps.DeleteFunc(missing.Set, func(name string, _ tablelog.Topic) bool {
			return s.o.Topics.Get(name) != nil || s.o.Topics.IsSystem(name)
		})
		missing.DataVersion = s.o.Topics.DataVersion()
		_, err := s.o.Topics.FollowChanges(missing, true)
		return err
	})
}

// SyncGroups is SyncTopics for the subscription groups.
func (s *SlaveSynchronize) SyncGroups(ctx context.Context) bool {
	return s.syncOne(ctx, "subscription groups", s.syncGroups)
}

// SyncModes is SyncTopics for the request modes.
func (s *SlaveSynchronize) SyncModes(ctx context.Context) bool {
	return s.syncOne(ctx, "request modes", s.syncModes)
}

func (s *SlaveSynchronize) syncOne(ctx context.Context, name string, f func(context.Context) error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.o.Master() != "" && s.step(ctx, name, f)
}

// RepeatDeletions applies the master's last deletions again, without asking it. A cut of the log shortens them.
func (s *SlaveSynchronize) RepeatDeletions() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.applyDeletions()
}

func (s *SlaveSynchronize) applyDeletions() error {
	if s.o.TopicsCopied == nil || s.conn == nil {
		return nil
	}
	deleted, err := s.o.TopicsCopied(s.topics, s.deletions)
	if deleted && s.mark != "" {
		s.mark = noMark // offsets of a new topic of the same name may have gone too
	}
	return err
}

// SyncOffsets copies consumer offsets if they have changed on the master. It does nothing if a round like this is not due,
// or the master does not say whether they have (Java's).
func (s *SlaveSynchronize) SyncOffsets(ctx context.Context) {
	began := s.o.Clock.Now()
	addr := s.o.Master()
	s.mu.Lock()
	defer s.mu.Unlock()
	if addr == "" || addr != s.master || s.mark == "" || began.Before(s.due) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, offsetsTimeout)
	defer cancel()
	if s.conn != nil && s.conn.Err() != nil { // the master cannot report changes any more
		s.step(ctx, "topics", s.syncTopics)
	} else {
		s.step(ctx, "deletions", func(context.Context) error { return s.applyDeletions() })
	}
	s.step(ctx, "consumer offsets", func(ctx context.Context) error { return s.syncOffsets(ctx, s.mark) })
	now := s.o.Clock.Now()
	s.due = now.Add(min(offsetsShare*now.Sub(began), Interval))
}

// SyncTimer copies the progress of timed and delayed messages only.
func (s *SlaveSynchronize) SyncTimer(ctx context.Context) {
	if s.o.Master() == "" || s.o.Acting() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.step(ctx, "timer checkpoint", s.syncTimer)
	s.step(ctx, "delay offsets", s.syncDelayOffsets)
}

// step does one table and logs a failure, once, and its end.
func (s *SlaveSynchronize) step(ctx context.Context, name string, f func(ctx context.Context) error) bool {
	if s.versions[name] {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := f(ctx)
	if client.IsResponse(err, codec.RespRequestCodeNotSupported) {
		s.versions[name] = true
		s.o.Log.Info("the master does not serve a table", "table", name, "remote", s.master)
		return true
	}
	was := s.failing[name]
	switch {
	case err != nil && was != err.Error():
		s.failing[name] = err.Error()
		s.o.Log.Warn("table not copied from the master", "table", name, "remote", s.master, "err", err)
	case err == nil && was != "":
		delete(s.failing, name)
		s.o.Log.Info("table copied from the master again", "table", name, "remote", s.master)
	}
	return err == nil
}

// ask gets a body of the master. Java's slave asks for some at the master's port minus 2, where another broker may listen.
func (s *SlaveSynchronize) ask(ctx context.Context, code int) ([]byte, error) {
	answer, err := s.o.Client.Do(ctx, s.o.Master(), codec.NewRequest(code))
	if err != nil {
		return nil, err
	}
	return answer.Body, nil
}

func deletionsOf(answer *codec.Command) (deletions map[string]codec.PhyOffset, err error) {
	if err := json.Unmarshal([]byte(cmp.Or(answer.Get(FieldDeletions), "{}")), &deletions); err != nil {
		return nil, fmt.Errorf("slave: deleted topics: %w", err)
	}
	return deletions, nil
}

func (s *SlaveSynchronize) syncTopics(ctx context.Context) error {
	if err := s.offerImported(ctx); err != nil {
		return err
	}
	addr := s.o.Master()
	conn, err := s.o.Client.Conn(ctx, addr)
	if err != nil {
		return err
	}
	answer, paged, err := tablesync.Fetch(ctx, s.o.Client, addr, codec.ReqGetAllTopicConfig, &s.topicMirror,
		FieldReplicaOf, s.o.Group)
	if err != nil {
		return err
	}
	deletions, err := deletionsOf(answer)
	if err != nil {
		return err
	}
	var w body.TopicConfigAndMappingSerializeWrapper
	if paged {
		w.DataVersion = s.topicMirror.Table().DataVersion
	} else if err := body.Decode(answer.Body, &w); err != nil {
		return fmt.Errorf("slave: topics: %w", err)
	}
	back := w.DataVersion.Compare(s.topics) < 0
	if back {
		s.o.Log.Error("the master came back with older topics; those that it lacks are kept here", "remote", s.master)
	}
	if s.conn, s.deletions = conn, deletions; !back {
		s.topics = w.DataVersion
	}
	if err := s.applyDeletions(); err != nil {
		return err
	}
	if !back {
		if err := s.syncMappings(ctx, answer.Get(FieldMappings), &w); err != nil {
			return err
		}
	}
	changed := false
	if paged {
		err = s.topicMirror.Follow(s.o.Topics.Changes, func(d *tablelog.Delta[tablelog.Topic]) (err error) {
			changed, err = s.o.Topics.FollowChanges(d, back)
			return err
		})
	} else {
		changed, err = s.o.Topics.Follow(&w, back)
	}
	if changed {
		s.o.Log.Info("topics copied from the master", "remote", s.master, "topics", s.o.Topics.Len())
	}
	return err
}

func (s *SlaveSynchronize) syncGroups(ctx context.Context) error {
	if err := s.offerImported(ctx); err != nil {
		return err
	}
	answer, paged, err := tablesync.Fetch(ctx, s.o.Client, s.o.Master(), codec.ReqGetAllSubscriptionGroupConfig,
		&s.groupMirror)
	if err != nil {
		return err
	}
	var w body.SubscriptionGroupWrapper
	if paged {
		w.DataVersion = s.groupMirror.Table().DataVersion
	} else if err := body.Decode(answer.Body, &w); err != nil {
		return fmt.Errorf("slave: subscription groups: %w", err)
	}
	back := w.DataVersion.Compare(s.groups) < 0
	if back {
		s.o.Log.Error("the master came back with older groups; those that it lacks are kept here", "remote", s.master)
	} else {
		s.groups = w.DataVersion
	}
	if !paged {
		return s.o.Groups.Follow(&w, back)
	}
	return s.groupMirror.Follow(s.o.Groups.Changes, func(d *tablelog.Delta[tablelog.Group]) error {
		return s.o.Groups.FollowChanges(d, back)
	})
}

// syncAllOffsets is syncOffsets whether they have changed on the master or not: they may have here.
func (s *SlaveSynchronize) syncAllOffsets(ctx context.Context) error {
	if err := s.syncOffsets(ctx, noMark); err != nil {
		return err
	}
	return s.o.Offsets.Save()
}

// syncOffsets takes the master's offsets, unless their mark is the given one, and tells it those that are further here:
// consumers worked here while it was away.
func (s *SlaveSynchronize) syncOffsets(ctx context.Context, mark string) error {
	answer, paged, err := tablesync.Fetch(ctx, s.o.Client, s.o.Master(), codec.ReqGetAllConsumerOffset, &s.offsetMirror,
		FieldMark, mark)
	if err != nil {
		return err
	}
	if paged {
		s.mark = noMark
		return s.offsetMirror.Follow(s.o.Offsets.Changes, func(d *tablelog.Delta[tablelog.Offsets]) error {
			if d.Len() > 0 {
				if err := s.o.AwaitLog(ctx); err != nil {
					return err
				}
			}
			return s.tellMaster(ctx, s.followOffsets(d))
		})
	}
	now := answer.Get(FieldMark)
	if now == mark {
		return nil
	}
	var w body.ConsumerOffsetSerializeWrapper
	if err := body.Decode(answer.Body, &w); err != nil {
		return fmt.Errorf("slave: consumer offsets: %w", err)
	}
	if err := s.o.AwaitLog(ctx); err != nil {
		return err
	}
	ahead := s.o.Offsets.Follow(s.before, &w)
	s.before, s.mark = w.OffsetTable, now
	return s.tellMaster(ctx, ahead)
}

// followOffsets takes a part of the master's offsets.
func (s *SlaveSynchronize) followOffsets(d *tablelog.Delta[tablelog.Offsets]) []offset.Ahead {
	before := offset.Table{}
	if s.before == nil {
		before, s.before = nil, offset.Table{}
	}
	for key := range d.Keys {
		if offsets, ok := s.before[key]; ok {
			before[key] = offsets
			delete(s.before, key)
		}
	}
	maps.Copy(s.before, d.Set)
	return s.o.Offsets.Follow(before, tablelog.WrapOffsets(d, false))
}

func (s *SlaveSynchronize) tellMaster(ctx context.Context, ahead []offset.Ahead) error {
	if len(ahead) > 0 {
		s.o.Log.Warn("groups are further here than on the master, which is told", "remote", s.master, "queues", len(ahead))
	}
	for i, a := range ahead {
		if i == maxTellMaster {
			return fmt.Errorf("slave: %d offsets are still to be told to the master", len(ahead)-i)
		}
		if err := tablesync.GiveOffset(ctx, s.o.Client, s.o.Master(), a.Group, a.Topic, a.QueueID, a.Offset); err != nil {
			return fmt.Errorf("slave: offset of group %s told to the master: %w", a.Group, err)
		}
	}
	return nil
}

func (s *SlaveSynchronize) syncDelayOffsets(ctx context.Context) error {
	data, err := s.ask(ctx, codec.ReqGetAllDelayOffset)
	if err != nil || len(data) == 0 {
		return err
	}
	if err := s.o.AwaitLog(ctx); err != nil {
		return err
	}
	return s.o.Schedule.Follow(data)
}

func (s *SlaveSynchronize) syncModes(ctx context.Context) error {
	data, err := s.ask(ctx, codec.ReqGetAllMessageRequestMode)
	if err != nil || len(data) == 0 {
		return err
	}
	var w body.MessageRequestModeSerializeWrapper
	if err := body.Decode(data, &w); err != nil {
		return fmt.Errorf("slave: request modes: %w", err)
	}
	return s.o.Modes.Follow(&w)
}

func (s *SlaveSynchronize) syncTimer(ctx context.Context) error {
	if s.o.Timer == nil {
		return nil
	}
	data, err := s.ask(ctx, codec.ReqGetTimerCheckPoint)
	if err != nil {
		return err
	}
	cp, err := timer.DecodeCheckpoint(data)
	if err != nil {
		return err
	}
	if data, err = s.ask(ctx, codec.ReqGetBrokerHAStatus); err != nil {
		return err
	}
	var info body.HARuntimeInfo
	if err := body.Decode(data, &info); err != nil || !info.Master {
		return err
	}
	return s.followTimer(heldCheckpoint{cp, s.o.Master(), info.MasterCommitLogMaxOffset})
}

// heldCheckpoint is a master's timer checkpoint, with the end of its log after the checkpoint was copied.
type heldCheckpoint struct {
	cp     timer.Checkpoint
	master string
	end    codec.PhyOffset
}

// followTimer applies the newest checkpoint that the local log has reached, and holds one back until it has.
func (s *SlaveSynchronize) followTimer(next heldCheckpoint) error {
	applied, err := s.o.Timer.FollowAt(next.cp, next.end)
	held := s.timer
	switch {
	case applied:
		s.timer = heldCheckpoint{}
	case held.master != next.master || held.end > next.end: // it is of another log
		s.timer = next
	default:
		if applied, err = s.o.Timer.FollowAt(held.cp, held.end); applied {
			s.timer = next
		}
	}
	return err
}

func (s *SlaveSynchronize) syncTimerMetrics(ctx context.Context) error {
	if s.o.Timer == nil {
		return nil
	}
	data, err := s.ask(ctx, codec.ReqGetTimerMetrics)
	if err != nil {
		return err
	}
	var m timer.Metrics
	if err := fastjson.Unmarshal(data, &m); err != nil {
		return fmt.Errorf("slave: timer metrics: %w", err)
	}
	return s.o.Timer.FollowMetrics(m)
}
