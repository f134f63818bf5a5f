package mirror

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
	"skylark/store/timer"
)

// progress says which of the source's waiting messages are done.
type progress struct {
	// Millis is when it was read.
	Millis int64 `json:"millis"`
	// Delays has the next offset of each level, and Levels is the source's messageDelayLevel if that is known.
	Delays map[int32]codec.QueueOffset `json:"delays,omitempty"`
	Levels string                      `json:"levels,omitempty"`
	// Passed has the offsets of each level that a retiring source has passed on, all of them by PassedMillis.
	Passed       map[int32][]insight.OffsetRange `json:"passed,omitempty"`
	PassedMillis int64                           `json:"passedMillis,omitempty"`
	// SkewMillis is the most that a Skylark source's clock is behind this broker's.
	SkewMillis int64 `json:"skewMillis,omitempty"`
	// A timer is done if it stands before TimerOffset and was due before TimerMillis.
	TimerMillis int64             `json:"timerMillis,omitempty"`
	TimerOffset codec.QueueOffset `json:"timerOffset,omitempty"`
	// Half messages are done before Half, and if an op message in [Op, OpEnd) names them.
	Half  codec.QueueOffset `json:"half,omitempty"`
	Op    codec.QueueOffset `json:"op,omitempty"`
	OpEnd codec.QueueOffset `json:"opEnd,omitempty"`
}

// first is the offset before which nothing in a queue of waiting messages matters.
func (p *progress) first(k queueKey) codec.QueueOffset {
	switch k.topic {
	case codec.ScheduleTopic:
		return p.Delays[k.id+1]
	case codec.HalfTopic:
		return p.Half
	case codec.OpHalfTopic:
		return p.Op
	}
	return 0
}

func (p *progress) passed(level int32, at codec.QueueOffset) bool {
	return slices.ContainsFunc(p.Passed[level], func(r insight.OffsetRange) bool { return r.From <= at && at < r.To })
}

func (p *progress) timerDone(at codec.QueueOffset, dueMillis int64) bool {
	return at < p.TimerOffset && dueMillis < p.TimerMillis
}

// survey is one look at the source; see the package comment.
type survey struct {
	began    time.Time
	offsets  offsetTable
	progress progress
	catalog  *catalog
	// safe are the offsets that pass no open pop. The runner adds them and the ends.
	safe offsetTable
	ends []linkEnd
}

type linkEnd struct {
	*link
	end codec.QueueOffset
	// shrunk says that the copy was already past end.
	shrunk bool
}

// failing reports whether the source's offsets may stand for other messages than those here.
func (e linkEnd) failing() bool { return e.shrunk || e.status().problem != nil }

// dispatchTime is what a source gets to show new messages in its queues, beside what it reports of that.
const dispatchTime = 100 * time.Millisecond

// survey reads the source's progress, and then its topics: a new retry topic is then among them.
func (svc *Service) survey(ctx context.Context, src *source) (*survey, error) {
	s, err := svc.surveyInOneRole(ctx, src)
	if errors.Is(err, errRoleChanged) {
		return svc.surveyInOneRole(ctx, src)
	}
	return s, err
}

// errRoleChanged voids a survey. A master's offsets are ahead of its confirmed log, and a failover may take them back.
var errRoleChanged = errors.New("the source's broker has changed its role or cut its log")

func (svc *Service) surveyInOneRole(ctx context.Context, src *source) (s *survey, err error) {
	defer func() {
		if err != nil { // the source may come back in another role
			src.traits.readAt = time.Time{}
		}
	}()
	s = &survey{began: svc.o.Clock.Now(), progress: progress{Millis: svc.o.Clock.Millis()}}
	if err := src.locate(ctx); err != nil {
		return nil, err
	}
	if s.offsets, err = src.offsets(ctx); err != nil {
		return nil, err
	}
	if err := src.readProgress(ctx, s); err != nil {
		return nil, err
	}
	if err := svc.awaitSource(ctx, src); err != nil {
		return nil, err
	}
	if s.catalog, err = src.catalog(ctx); err != nil {
		return s, err
	}
	for queue, groups := range s.catalog.mirrors.Unbegun {
		for _, group := range groups { // the offset keeps the lite topic from expiring here, as the subscription does there
			s.offsets[offsetKey(queue, group)] = map[int32]codec.QueueOffset{0: 0}
		}
	}
	if len(s.catalog.mirrors.Passed) > 0 {
		s.progress.Passed, s.progress.PassedMillis = s.catalog.mirrors.Passed, svc.o.Clock.Millis()
	}
	if s.catalog.mirrors.Millis > 0 {
		s.progress.SkewMillis = svc.o.Clock.Millis() - s.catalog.mirrors.Millis
	}
	return s, nil
}

// shownKey is the entry of a broker's runtime info with the log offset up to which its queues show messages.
const shownKey = "dispatchedPhyOffset"

// RuntimeInfo adds what the mirrors of other clusters need.
func (svc *Service) RuntimeInfo(info map[string]string) {
	info[shownKey] = strconv.FormatInt(int64(svc.o.Store.DispatchedWhere()), 10)
}

// ProveRole shows the mirror of another cluster that this broker had no successor when it was called: the replicas confirm
// a new record, which they would not after an election. An empty log stays empty, so that slaves can tell a lost disk.
func (svc *Service) ProveRole() error {
	if !svc.o.Config.Broker().EnableControllerMode || svc.o.Store.MaxPhyOffset() == 0 {
		return nil
	} else if err := svc.o.Commit(); err != nil {
		return refusal.Newf(codec.RespServiceNotAvailable, "this master cannot prove that it has not been replaced: %v", err)
	}
	return nil
}

// confirm fails if the ends of a survey may be those of a replaced master. It costs the source a record, so it precedes only
// what cannot be taken back. It names a queue that the mirror has just asked about, and so needs no further right.
func (r *runner) confirm(s *survey) error {
	if len(s.ends) == 0 {
		return nil
	}
	return r.src.proveRole(r.ctx, s.ends[0].from)
}

// awaitSource returns when the source's queues show all that its log has now. RocketMQ counts its whole timer wheel for
// the answer, so it is asked again only while it is behind, before a promotion ends, and with its traits.
func (svc *Service) awaitSource(ctx context.Context, src *source) error {
	goal, deadline := int64(-1), svc.o.Clock.Now().Add(callTimeout)
	for !src.asConsumer() && !src.traits.hidesLog && !src.traits.keepsUp {
		info, err := src.client.RuntimeInfo(ctx, src.addr())
		if err != nil && !isRefusal(err) {
			return err
		}
		end, errEnd := strconv.ParseInt(info["commitLogMaxOffset"], 10, 64)
		behind, errBehind := strconv.ParseInt(info["dispatchBehindBytes"], 10, 64)
		if src.traits.hidesLog = errEnd != nil || errBehind != nil; goal < 0 {
			goal = end
		}
		if role := info[insight.RoleKey]; role != src.role || end < goal {
			src.role = role
			return errRoleChanged
		}
		shown, err := strconv.ParseInt(info[shownKey], 10, 64)
		if err != nil { // Java's, which does not count what its slaves have not confirmed
			shown = end - behind
			src.traits.keepsUp = shown >= goal && svc.o.Clock.Now().Add(callTimeout-dispatchTime).Before(deadline) || behind == 0
		}
		if shown >= goal {
			break
		}
		if !svc.sleep(ctx, minPause, nil) || svc.o.Clock.Now().After(deadline) {
			return errors.New("the source's queues stay behind its log")
		}
	}
	svc.sleep(ctx, dispatchTime, nil)
	return ctx.Err()
}

// traits are settings of the source that seldom change.
type traits struct {
	readAt      time.Time
	defaultMode string
	addr        string
	levels      string
	hasTimer    bool
	hidesLog    bool
	// keepsUp says that a RocketMQ source was seen to show new messages within dispatchTime.
	keepsUp        bool
	maxMessageSize int
	fence          string // the value of sendFenceKey
	authorizes     bool
	// denied are the permissions that brokerPermission lacks.
	denied int32
	// mayHaveLight is false only if the source shows that light queues are off.
	mayHaveLight bool
	// hidesPops says that check points are in RocksDB, and hidesWaiting that timers or transactions are.
	hidesPops, hidesWaiting bool
	// allocatesQueues says that the queues may be in RocksDB, where any question about one creates it in memory.
	allocatesQueues bool
}

func (s *source) readTraits(ctx context.Context, now time.Time) error {
	t := traits{readAt: now, addr: s.addr(), hasTimer: true, mayHaveLight: true, authorizes: true, allocatesQueues: true}
	if s.traits.addr == t.addr && now.Sub(s.traits.readAt) < retryInterval {
		return nil
	}
	text, err := s.do(ctx, codec.ReqGetBrokerConfig, nil)
	if err != nil && !isRefusal(err) {
		return err
	}
	if f, bad := config.Parse(string(text), "source"); err == nil && bad == nil {
		keys := f.Map()
		if keys["brokerRole"] == string(config.Slave) { // it may lack messages, topics and groups
			return wording.Errorf("the source's last known master %s is a slave now", t.addr)
		}
		on := func(key string) bool { return strings.EqualFold(keys[key], "true") }
		t.levels, t.hasTimer = keys["messageDelayLevel"], on("timerWheelEnable")
		t.defaultMode, t.mayHaveLight = keys["defaultMessageRequestMode"], on("enableLmq")
		t.maxMessageSize, _ = strconv.Atoi(keys["maxMessageSize"]) // 0 if it is hidden
		if perm, err := strconv.Atoi(keys["brokerPermission"]); err == nil {
			t.denied = (codec.PermRead | codec.PermWrite) &^ int32(perm)
		}
		t.fence, t.authorizes = keys[sendFenceKey], on("authorizationEnabled")
		t.allocatesQueues = strings.Contains(strings.ToLower(keys["storeType"]), "rocksdb") ||
			on("rocksdbCQDoubleWriteEnable")
		t.hidesWaiting = on("timerRocksDBEnable") || on("transRocksDBEnable")
		t.hidesPops = on("popConsumerKVServiceEnable") || on("timerRocksDBEnable")
	}
	s.traits = t
	return nil
}

// readProgress leaves at zero what the source does not tell. All such messages then count as waiting.
func (s *source) readProgress(ctx context.Context, into *survey) error {
	if s.asConsumer() {
		return nil
	}
	if err := s.readTraits(ctx, into.began); err != nil {
		return err
	}
	p := &into.progress
	p.Half = into.offsets[offsetKey(codec.HalfTopic, codec.TransGroup)][0]
	p.Op = into.offsets[offsetKey(codec.OpHalfTopic, codec.TransGroup)][0]
	delays, err := ask[body.DelayOffsetSerializeWrapper](ctx, s, codec.ReqGetAllDelayOffset)
	if p.Delays, p.Levels = delays.OffsetTable, s.traits.levels; err != nil && !isRefusal(err) {
		return err
	}
	if p.OpEnd, err = s.end(ctx, queueKey{codec.OpHalfTopic, 0}); err != nil && !isRefusal(err) {
		return err
	}
	if !s.traits.hasTimer {
		return nil
	}
	data, err := s.do(ctx, codec.ReqGetTimerCheckPoint, nil)
	if isRefusal(err) {
		s.traits.hasTimer = false
		return nil
	} else if err != nil {
		return err
	}
	c, err := timer.DecodeCheckpoint(data)
	p.TimerMillis, p.TimerOffset = c.LastReadTimeMs, codec.QueueOffset(c.LastTimerQueueOffset)
	return err
}

// passed reports whether the selected queues are copied up to their ends.
func (s *survey) passed(selected func(*link) bool) bool {
	return !slices.ContainsFunc(s.ends, func(e linkEnd) bool { return selected(e.link) && !e.reached(e.end) })
}
