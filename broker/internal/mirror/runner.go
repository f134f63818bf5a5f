package mirror

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/broker/internal/waiting"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/chans"
	"skylark/internal/rate"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

const (
	// Surveys are at least surveyInterval apart, and take at most one part in surveyShare of the time.
	surveyInterval, maxSurveyInterval = time.Second, 30 * time.Second
	surveyShare                       = 10
	// pausePerEntry bounds that pause by the size of a survey. A small one is slow because the source is far, not busy.
	pausePerEntry = 2 * time.Millisecond
	// catchUpTime is how long a round waits for the ends of its own survey.
	catchUpTime = 200 * time.Millisecond
	// saveInterval bounds the search for marks after a restart.
	saveInterval = 10 * time.Second
	// retryInterval is when a refused topic is examined again.
	retryInterval = 30 * time.Second
)

// runner runs a mirror. A change of its definition makes a new one.
type runner struct {
	svc *Service
	definition
	name    string
	log     *slog.Logger
	ctx     context.Context
	cancel  context.CancelFunc
	done    sync.WaitGroup
	wake    chan struct{}
	asker   atomic.Pointer[chan error] // a command that waits for the next round
	closing atomic.Bool                // a command is closing topics at the source
	src     *source                    // nil until the login is decrypted
	located atomic.Pointer[source]     // src for other goroutines, from the first survey on

	ready             chan *link   // has room for all that circulate
	circulating       atomic.Int64 // links, with the dropped ones that no worker has seen yet
	polledBytes       atomic.Int64
	copied            atomic.Int64
	forwards          atomic.Bool // see insight.MirrorList
	pinning           atomic.Bool // the stored progress holds a log file
	fedByUs           atomic.Bool // the source mirrors this broker too
	bucket            rate.Bucket
	confirmedReferral atomic.Int64 // the version that the replicas have
	adopted           adoptions
	deletions         atomic.Pointer[deletions] // the last that a worker has asked for

	// These belong to the goroutine that makes the surveys.
	idle                    []*link // not given to the workers yet
	forOffsets, forProgress *survey // they wait for their ends
	progress                progress
	purgeScan               purgeScan
	keptGroups              []string       // deleted at the source; see dropGroups
	changedUsers            map[string]any // how each differs, as a text; see compareUsers
	usersComparedAt         time.Time
	pops                    popTracker
	written                 map[groupQueue]codec.QueueOffset
	heldBack                map[string]bool                  // topics in which an offset could not follow the last time
	theirs                  map[groupQueue]codec.QueueOffset // the last that were read of the source; see topicState.Offsets
	liteOffsets             map[string]codec.QueueOffset     // likewise, by the keys of an offsetTable
	compared                map[string]comparedGroup
	topicVersion            body.DataVersion
	surveyedOn              *client.Conn // in the last round, unless that failed
	removed                 removedQueues
	lacking                 []string // see lackingOlder
	refused                 map[string]error
	promoting               map[string]time.Time
	savedAt, retriedAt      time.Time
	promotedAt              time.Time // since when this runner knows all topics as promoted
	switching               switchState
	sawClosed               bool    // the last survey found that the source takes no sends
	confirmed               verdict // the last one; see judgeSource
	surveySize              int
	copiedAtSave            int64
	heldFrom                map[int32]codec.QueueOffset // in each queue of held messages, all before is done
	created                 map[string]bool             // topics that the replicas know

	mu         sync.Mutex
	links      map[queueKey]*link        // that goroutine reads it without mu
	report     insight.Mirror            // the fields that come from surveys
	problem    error                     // behind report.Problem
	warningIDs wording.Table             // of report.Warnings; replaced, never changed
	timers     map[waiting.TimerKey]bool // that wait at the source; nil unless all are known
	heard      int64                     // ms; the last survey, or the start
}

func startRunner(svc *Service, name string, d definition) *runner {
	r := &runner{svc: svc, definition: d, name: name, log: svc.o.Log.With("mirror", name), wake: make(chan struct{}, 1),
		ready: make(chan *link, 2*maxQueues), links: map[queueKey]*link{}, progress: svc.record(name).progress,
		written: map[groupQueue]codec.QueueOffset{}, theirs: map[groupQueue]codec.QueueOffset{},
		liteOffsets: map[string]codec.QueueOffset{}, compared: map[string]comparedGroup{},
		removed: inheritRemoved(svc.record(name)),
		refused: map[string]error{}, promoting: map[string]time.Time{}, heard: svc.o.Clock.Millis(),
		confirmed: verdict{idle: d.Finished, retired: d.Retired},
		sawClosed: d.Retired, created: map[string]bool{}, heldFrom: map[int32]codec.QueueOffset{}}
	r.ctx, r.cancel = context.WithCancel(svc.leading)
	if d.Finished {
		r.promotedAt = svc.o.Clock.Now().Add(-routeTime)
	}
	r.inheritOffsets()
	r.done.Go(r.run)
	if r.record().referral != nil {
		r.done.Go(r.keepPublishing)
	}
	for range workers {
		r.done.Go(r.work)
	}
	return r
}

func (r *runner) stop() {
	r.cancel()
	r.done.Wait()
}

func (r *runner) record() *record { return r.svc.record(r.name) }

// producersWait reports whether sends are refused until a round ends, or soon will be.
func (r *runner) producersWait() bool {
	rec := r.record()
	return rec.referral.Moving() || rec.has(func(t topicState) bool { return t.State == insight.Promoting })
}

// hurry begins the next round at once.
func (r *runner) hurry() { chans.Notify(r.wake) }

// awaitRound returns the result of a round that begins after the call.
func (r *runner) awaitRound(ctx context.Context) error {
	result := make(chan error, 1)
	r.asker.Store(&result)
	r.hurry()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *runner) run() {
	var backOff, busyBefore time.Duration
	for {
		began := r.svc.o.Clock.Now()
		asker := r.asker.Swap(nil)
		r.removed.sweepTook = 0
		err := r.round(asker != nil)
		if asker != nil {
			*asker <- err
		}
		if r.ctx.Err() != nil {
			return
		}
		r.noteOutcome(err)
		busy := r.svc.o.Clock.Now().Sub(began) - dispatchTime - catchUpTime - r.removed.sweepTook
		longest := min(time.Duration(r.surveySize)*pausePerEntry, maxSurveyInterval)
		pause := max(min(surveyShare*min(busy, busyBefore), longest), surveyInterval) // one slow round says little
		busyBefore = busy
		if backOff = min(max(2*backOff, 4*minPause), maxPause); err != nil {
			pause, busyBefore, r.surveyedOn = backOff, 0, nil
			r.forOffsets, r.forProgress = nil, nil // the source may have lost what they have seen
		} else if backOff = 0; len(r.promoting) > 0 || r.record().referral.Moving() {
			pause = minPause
		} else {
			pause = r.sweepDuring(pause)
		}
		if !r.svc.sleep(r.ctx, pause, r.wake) {
			return
		}
	}
}

func (r *runner) noteOutcome(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil && r.report.Problem == "":
		r.log.Warn("the mirror is interrupted; trying again", "error", err)
	case err == nil && r.report.Problem != "":
		r.log.Info("the mirror goes on")
	}
	if r.report.Connected, r.report.Problem, r.problem = err == nil, "", err; err != nil {
		r.report.Problem, r.report.SourceIdle = shorten(err.Error()), false
	} else {
		r.heard = r.svc.o.Clock.Millis()
	}
}

// round does the local work that is due, makes a survey, and acts on it. demanded says that a command waits for it.
func (r *runner) round(demanded bool) error {
	if err := r.loadAdoptions(); err != nil {
		return err
	}
	if err := errors.Join(r.forgetDeleted(), r.open(), r.endSwitch()); err != nil || r.record().ended() {
		return err
	}
	if err := errors.Join(r.noteLocal(), r.addLinks(), r.save(), r.connect()); err != nil {
		return err
	}
	s, err := r.svc.survey(r.ctx, r.src)
	if errors.Is(err, errNoMaster) && r.record().Retired {
		return r.withoutSource()
	} else if err != nil {
		// A source that cannot prove its role still serves pulls, and may have the last copy of those messages.
		if client.IsResponse(err, codec.RespServiceNotAvailable) && !r.Paused && r.record().Covered != nil { // see upgrade
			r.startLinks()
		}
		return err
	}
	r.located.Store(r.src)
	r.surveySize = len(r.links) + len(s.offsets) + len(s.catalog.topics) + len(s.catalog.groups)
	r.fedByUs.Store(slices.Contains(s.catalog.upstream(), r.svc.instance))
	if err := errors.Join(r.followRoutes(s), r.liftLateFence()); err != nil {
		return err
	}
	if !r.Paused {
		if err := r.follow(s); err != nil {
			return err
		}
	}
	if err := errors.Join(r.findRemoved(s, demanded), r.saveRemoved()); err != nil {
		return err
	}
	r.compareUsers(s)
	r.describe(s)
	if err := r.readEnds(s); err != nil || r.Paused {
		return err
	}
	if err := errors.Join(r.actOn(s), r.dropGroups(s)); err != nil {
		return err
	}
	if demanded { // a promotion that cannot end must not begin
		if err := r.confirm(s); err != nil {
			return err
		}
	}
	if err := r.advanceSwitch(s); err != nil {
		return err
	}
	return r.promote(s)
}

func (r *runner) connect() error {
	if r.src != nil {
		return nil
	}
	src, err := r.svc.openSource(&r.definition)
	if err == nil {
		r.src, r.pops = src, popTracker{src: src, clock: r.svc.o.Clock}
		r.done.Go(func() { <-r.ctx.Done(); src.close() })
	}
	return err
}

// follow takes in what is new at the source.
func (r *runner) follow(s *survey) error {
	if err := errors.Join(r.upgrade(), r.admit(s)); err != nil {
		return err
	}
	if err := errors.Join(r.followTopics(s), r.followGroups(s), r.followBans(s), r.followModes(s)); err != nil {
		return err
	}
	if err := errors.Join(r.addLinks(), r.noteDeletions(s), r.seedOffsets(s), r.padForStarts()); err != nil {
		return err
	}
	r.followOwed(s)
	r.startLinks()
	return r.holdBack(s)
}

// startLinks gives the idle links to the workers.
func (r *runner) startLinks() {
	for len(r.idle) > 0 && r.circulating.Load() < int64(cap(r.ready)) {
		r.circulating.Add(1)
		r.ready <- r.idle[0]
		r.idle = r.idle[1:]
	}
}

// addLinks makes the links that the table calls for.
func (r *runner) addLinks() error {
	dispatched := sync.OnceValue(func() error { return r.svc.awaitDispatch(r.ctx) })
	for name, t := range r.record().topics {
		for id := range int32(len(t.Queues)) {
			k := queueKey{name, id}
			if r.links[k] != nil || !t.copies() {
				continue
			}
			if err := dispatched(); err != nil {
				return err
			}
			l, err := r.newLink(k, t)
			if err != nil {
				return wording.Errorf("%v: %w", k, err)
			}
			l.wasEmpty = l.next == 0
			r.mu.Lock()
			r.links[k], r.idle = l, append(r.idle, l)
			r.mu.Unlock()
		}
	}
	return nil
}

func anyLink(*link) bool { return true }

// holdsAllOffsets selects the queues of waiting messages, retries and dead letters. One of the latter two that has stopped
// holds only its own group back.
func holdsAllOffsets(l *link) bool {
	problem := l.status().problem
	return !l.ordinary && (l.to.topic == codec.MirrorTopic || !isConflict(problem) && !isRefusal(problem))
}

// takePassed returns the newest survey whose selected ends are reached, or nil. It keeps one that is not in waiting, so
// that a mirror which is always a little behind gets on too.
func takePassed(waiting **survey, s *survey, selected func(*link) bool) (passed *survey) {
	switch {
	case s.passed(selected):
		passed, *waiting = s, nil
	case *waiting == nil || (*waiting).passed(selected):
		passed, *waiting = *waiting, s
	case s.began.Sub((*waiting).began) > time.Hour: // the source may have lost that end
		*waiting = s
	}
	return passed
}

// actOn applies the progress of the surveys that the copy has caught up with.
func (r *runner) actOn(s *survey) error {
	tasks.Await(r.ctx, r.svc.o.Clock, catchUpTime, func() bool { return s.passed(anyLink) })
	for _, e := range s.ends {
		if end := e.endPoll.Load(); end != nil && (e.shrunk || !e.reached(e.end)) { // a source may not wake a long poll
			(*end)()
		}
	}
	forOffsets, forProgress := takePassed(&r.forOffsets, s, holdsAllOffsets), takePassed(&r.forProgress, s, anyLink)
	if err := r.svc.awaitDispatch(r.ctx); err != nil {
		return err
	}
	if forOffsets != nil {
		if err := r.applyOffsets(forOffsets); err != nil {
			return err
		}
		r.mu.Lock()
		r.report.OffsetsFollow = forOffsets.safe != nil
		r.mu.Unlock()
	}
	if forProgress != nil {
		next := forProgress.progress
		if err := r.adoptTransactions(next); err != nil {
			return err
		}
		if reflect.DeepEqual(next.Passed, r.progress.Passed) {
			next.PassedMillis = r.progress.PassedMillis
		}
		r.progress = next
	}
	return r.judgeSource(s, forProgress == s)
}

// editTopics changes the states of those topics that the mirror has. f may modify the queues.
func (r *runner) editTopics(names []string, f func(name string, t *topicState)) error {
	return r.svc.table.change(func(v *view, e edit) error {
		e.topics(v, r.name, names, f)
		return nil
	})
}

func (e edit) topics(v *view, mirror string, names []string, f func(name string, t *topicState)) {
	for _, name := range names {
		if t, ok := v.mirrors[mirror].topics[name]; ok {
			t.Queues = slices.Clone(t.Queues)
			f(name, &t)
			e.put(topicKey(mirror, name), t)
		}
	}
}

// save stores positions and progress from time to time. An idle mirror stores nothing.
func (r *runner) save() error {
	now := r.svc.o.Clock.Now()
	if now.Sub(r.savedAt) < saveInterval {
		return nil
	}
	rec, moved := r.record(), map[string][]queueState{}
	for k, l := range r.links {
		if t := rec.topics[k.topic]; !t.exact() {
			if q := r.place(l, t.Queues[k.id]); q != t.Queues[k.id] {
				if moved[k.topic] == nil {
					moved[k.topic] = slices.Clone(t.Queues)
				}
				moved[k.topic][k.id] = q
			}
		}
	}
	r.savedAt = now
	login, copied := r.resealed(rec.Login), r.copied.Load()
	return r.svc.table.change(func(v *view, e edit) error {
		e.topics(v, r.name, slices.Collect(maps.Keys(moved)), func(name string, t *topicState) { t.Queues = moved[name] })
		timeless := rec.progress
		timeless.Millis, timeless.TimerMillis = r.progress.Millis, r.progress.TimerMillis
		timeless.SkewMillis = r.progress.SkewMillis
		if r.pinning.Swap(false) || copied != r.copiedAtSave || !reflect.DeepEqual(timeless, r.progress) {
			e.put(progressKey(r.name), r.progress)
		}
		d := v.mirrors[r.name].definition
		d.Login, r.copiedAtSave = login, copied
		e.put(definitionKey(r.name), d)
		return nil
	})
}

// place returns q with the current position of its link.
func (r *runner) place(l *link, q queueState) queueState {
	l.writing.Lock()
	defer l.writing.Unlock()
	q.Next, q.Scan = l.status().next, r.svc.o.Store.NextOffset(l.to.topic, l.to.id)
	return q
}

// resealed returns the login under the current key, since replicas forget old ones.
func (r *runner) resealed(login []byte) []byte {
	if text, err := r.svc.o.Access.Unseal(login); err == nil {
		if sealed, err := r.svc.o.Access.Seal(text); err == nil {
			return sealed
		}
	}
	return login
}
