package replicas

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/ha"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/shared/ballot"
	"skylark/internal/vfs"
)

// Limits and rhythms of the service.
const (
	// tick is how often the manager is told the time.
	tick = 100 * time.Millisecond
	// callTimeout bounds a request to a controller (Java: 3 s).
	callTimeout = 3 * time.Second
	// maxJobs is what may wait for one controller; further heartbeats are left out, requests fail.
	maxJobs = 64
	// maxSenders bounds the controllers that are talked to.
	maxSenders = 64
	// relistInterval is how often the list of controllers is made anew (Java: 2 min).
	relistInterval = 2 * time.Minute
)

// Alive is what a heartbeat tells of the log.
type Alive struct {
	Epoch         int32
	MaxOffset     codec.PhyOffset
	ConfirmOffset codec.PhyOffset
	// Incomplete means that the replica lacks something from before its log, which begins at MinOffset.
	Incomplete bool
	MinOffset  codec.PhyOffset
}

// ServiceOptions are what the service needs of a broker. All are set, except those for votes.
type ServiceOptions struct {
	Manager      Options
	FS           vfs.FS
	IdentityPath string // brokerIdentity
	Clock        clock.Clock
	Log          *slog.Logger

	Call   func(ctx context.Context, addr string, req *codec.Command) (*codec.Command, error)
	Oneway func(ctx context.Context, addr string, req *codec.Command) error
	// Controllers lists the controllers; asked at the start and every two minutes.
	Controllers func(ctx context.Context) ([]string, error)
	// SendTimeout bounds the sending of a heartbeat (sendHeartbeatTimeoutMillis).
	SendTimeout time.Duration
	Priority    int32 // brokerElectionPriority
	Alive       func() Alive

	// TakeRole changes the broker's role and returns when it is done; one at a time. ctx ends when the service does.
	TakeRole func(ctx context.Context, id int64, r *Role) error
	// SetChanged receives the controllers' SyncStateSet. It must not wait.
	SetChanged func(set []int64, epoch int32)
	// SetRefused is told that the last WantSet will not come true. It must not wait.
	SetRefused func()
	// Fence stops and starts the taking of messages. It must not wait.
	Fence func(on bool)

	// TotalReplicas is the size of the group if this broker votes in elections, else 0. If it is nil, the
	// broker never votes.
	TotalReplicas func() int
	// Vote and SetVoters are those of ha.AutoSwitchHAService.
	Vote      func(ctx context.Context, epoch int32) (ha.Vote, error)
	SetVoters func(ids []int64)
}

// Service runs a Manager.
type Service struct {
	o         ServiceOptions
	m         *Manager
	events    chan func(now time.Time)
	wake      chan struct{}
	relistNow chan struct{}
	ctx       context.Context
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	senders   map[string]chan job // the loop's own
	status    atomic.Pointer[Status]
	vote      atomic.Pointer[ballot.Vote] // sent with the heartbeats until the next role is taken

	mu   sync.Mutex // also guards the options that Reconfigure changes
	wish []int64    // of the replication, nil: none

	contact ballot.Contact // guarded by mu
}

// Status is what the service knows, for operators and tests.
type Status struct {
	Stage  Stage
	ID     int64
	Leader string
	Role   Role
	Fenced bool
	// InSync tells that the broker was in the SyncStateSet when it last asked the controllers, and no election has removed it.
	InSync bool
	// Confirmed is when a controller last said that this broker is master.
	Confirmed time.Time
}

// job is a heartbeat, or a request.
type job struct {
	beat bool
	req  Request
}

// NewService makes a service that does nothing before Start.
func NewService(o ServiceOptions) *Service {
	s := &Service{o: o, m: NewManager(o.Manager), events: make(chan func(time.Time), 256), wake: make(chan struct{}, 1),
		senders: map[string]chan job{}, relistNow: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.status.Store(&Status{Stage: s.m.Stage(), ID: s.m.ID()})
	return s
}

// Start begins.
func (s *Service) Start() {
	s.wg.Go(s.run)
	s.wg.Go(s.relist)
}

// Close ends the service; a change of role under way is cancelled and waited for. It may be called without Start, and twice.
func (s *Service) Close() {
	s.cancel()
	s.wg.Wait()
}

// Status is what the service knows now.
func (s *Service) Status() Status { return *s.status.Load() }

// Notified takes NOTIFY_BROKER_ROLE_CHANGED.
func (s *Service) Notified(v *View) { s.post(func(now time.Time) { s.m.Notified(now, v) }) }

// LookNow has the controllers asked at once who is master.
func (s *Service) LookNow() { s.post(s.m.LookNow) }

// BeatNow sends the next heartbeats at once.
func (s *Service) BeatNow() {
	s.post(func(now time.Time) {
		s.m.setNow(now)
		s.m.nextBeat = now
		s.m.beat()
	})
}

// WantSet is what the replication of a master wants the SyncStateSet to be. It does not wait.
func (s *Service) WantSet(set []int64) {
	s.mu.Lock()
	s.wish = append([]int64{}, set...)
	s.mu.Unlock()
	chans.Notify(s.wake)
}

// post has the loop call f.
func (s *Service) post(f func(now time.Time)) {
	select {
	case s.events <- f:
	case <-s.ctx.Done():
	}
}

func (s *Service) run() {
	t := s.o.Clock.NewTicker(tick)
	defer t.Stop()
	s.m.Tick(s.o.Clock.Now())
	for {
		s.work()
		select {
		case <-s.ctx.Done():
			for _, jobs := range s.senders {
				close(jobs)
			}
			return
		case <-t.C():
			s.m.Tick(s.o.Clock.Now())
		case f := <-s.events:
			f(s.o.Clock.Now())
		case <-s.wake:
			s.mu.Lock()
			wish := s.wish
			s.wish = nil
			s.mu.Unlock()
			if wish != nil {
				s.m.WantSet(s.o.Clock.Now(), wish)
			}
		}
	}
}

// work does what the manager says.
func (s *Service) work() {
	for {
		s.m.votes.enabled = s.totalReplicas() > 0
		out := s.m.Work()
		for _, l := range out.Log {
			if l.Error {
				s.o.Log.Error(l.Text, l.Args...)
			} else {
				s.o.Log.Info(l.Text, l.Args...)
			}
		}
		for _, addr := range out.Heartbeats {
			s.send(addr, job{beat: true})
		}
		for _, r := range out.Requests {
			if !s.send(r.To, job{req: r}) {
				s.m.Answer(s.o.Clock.Now(), r.ID, &Answer{Kind: r.Kind, Err: context.DeadlineExceeded})
			}
		}
		if out.Fence != nil {
			s.o.Fence(*out.Fence)
		}
		if out.voters != nil && s.o.SetVoters != nil {
			s.o.SetVoters(*out.voters)
		}
		if out.vote > 0 {
			s.castVote(out.vote)
		}
		if out.Set != nil {
			s.o.SetChanged(out.Set.SyncStateSet, out.Set.SyncStateSetEpoch)
		}
		if out.Refused {
			s.o.SetRefused()
		}
		if out.Role != nil {
			s.takeRole(out.Role)
		}
		s.publish()
		if out.Save == nil {
			return
		}
		err := out.Save.Save(s.o.FS, s.o.IdentityPath)
		s.m.Saved(s.o.Clock.Now(), err)
	}
}

func (s *Service) publish() {
	role, _ := s.m.Role()
	s.status.Store(&Status{Stage: s.m.Stage(), ID: s.m.ID(), Leader: s.m.Leader(), Role: role, Fenced: s.m.Fenced(),
		InSync: s.m.inSync, Confirmed: s.m.heard})
}

func (s *Service) takeRole(r *Role) {
	id := s.m.ID()
	s.wg.Go(func() {
		err := s.o.TakeRole(s.ctx, id, r)
		s.post(func(now time.Time) {
			if v := s.vote.Load(); v != nil && v.Epoch < r.Epoch {
				s.vote.Store(nil)
			}
			s.m.RoleDone(now, err)
		})
	})
}

func (s *Service) totalReplicas() int {
	if s.o.TotalReplicas == nil {
		return 0
	}
	return s.o.TotalReplicas()
}

// castVote fences the replication and then sends its position to the controllers.
func (s *Service) castVote(epoch int32) {
	s.wg.Go(func() {
		v, err := s.o.Vote(s.ctx, epoch)
		s.post(func(now time.Time) {
			if err == nil && epoch == s.m.votes.epoch && epoch > s.m.role.Epoch {
				s.vote.Store(&ballot.Vote{Epoch: epoch, LogEpoch: v.LogEpoch, End: int64(v.End),
					Confirmed: int64(v.Confirmed), Intact: v.Intact, Master: v.Master, Hides: v.Hides})
				s.o.Log.Info("voted", "masterEpoch", epoch, "phyOffset", v.End, "logEpoch", v.LogEpoch,
					"intact", v.Intact)
			}
			s.m.voted(now, epoch, err)
		})
	})
}

// markVoter tells the controller in a request that this broker votes.
func (s *Service) markVoter(req *codec.Command) {
	if n := s.totalReplicas(); n > 0 {
		req.SetInt(ballot.TotalReplicas, int64(n))
	}
}

// send queues a job for a controller; false if there is no room.
func (s *Service) send(addr string, j job) bool {
	jobs := s.senders[addr]
	if jobs == nil {
		if len(s.senders) >= maxSenders {
			return false
		}
		jobs = make(chan job, maxJobs)
		s.senders[addr] = jobs
		s.wg.Go(func() { s.sender(addr, jobs) })
	}
	select {
	case jobs <- j:
		return true
	default:
		return false
	}
}

// sender writes to one controller, in order: a heartbeat is there before what is asked next.
func (s *Service) sender(addr string, jobs chan job) {
	for j := range jobs {
		if s.ctx.Err() != nil {
			continue
		}
		if j.beat {
			s.beat(addr)
			continue
		}
		s.wg.Go(func() { s.call(&j.req) })
	}
}

func (s *Service) beat(addr string) {
	s.mu.Lock()
	timeout, sendTimeout, priority := s.o.Manager.HeartbeatTimeout.Milliseconds(), s.o.SendTimeout, s.o.Priority
	contact := s.contact
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(s.ctx, sendTimeout)
	defer cancel()
	o, alive, id := &s.o.Manager, s.o.Alive(), s.Status().ID
	req := codec.NewRequest(codec.ReqBrokerHeartbeat)
	codec.EncodeHeader(req, &codec.BrokerHeartbeatRequestHeader{ClusterName: o.Cluster, BrokerAddr: o.Address,
		BrokerName: o.Name, BrokerID: &id, Epoch: &alive.Epoch, MaxOffset: &alive.MaxOffset,
		ConfirmOffset: &alive.ConfirmOffset, HeartbeatTimeoutMillis: &timeout, ElectionPriority: &priority})
	contact.AddTo(req)
	ballot.Completeness{Lacks: alive.Incomplete, LogStart: int64(alive.MinOffset)}.AddTo(req)
	s.markVoter(req)
	if v := s.vote.Load(); v != nil {
		v.AddTo(req)
	}
	if err := s.o.Oneway(ctx, addr, req); err != nil {
		s.o.Log.Debug("no heartbeat to a controller", "controller", addr, "error", err)
	}
}

func (s *Service) call(r *Request) {
	ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
	defer cancel()
	req, err := r.Command(s.o.Clock.Now())
	var answer *codec.Command
	if err == nil {
		s.markVoter(req)
		answer, err = s.o.Call(ctx, r.To, req)
	}
	a := &Answer{Kind: r.Kind, Err: err}
	if err == nil {
		a = ReadAnswer(r, answer)
	}
	if a.Err != nil {
		s.o.Log.Debug("controller does not answer", "controller", r.To, "request", r.Kind.String(), "error", a.Err)
	}
	s.post(func(now time.Time) { s.m.Answer(now, r.ID, a) })
}

// relist keeps the list of controllers up to date.
func (s *Service) relist() {
	t := s.o.Clock.NewTicker(relistInterval)
	defer t.Stop()
	for {
		ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
		list, err := s.o.Controllers(ctx)
		cancel()
		switch {
		case err != nil:
			s.o.Log.Warn("addresses of the controllers cannot be found out", "error", err)
		case len(list) > 0:
			s.post(func(time.Time) { s.m.SetControllers(list) })
		}
		select {
		case <-s.relistNow:
		case <-s.ctx.Done():
			return
		case <-t.C():
		}
	}
}

// Reconfigure changes the options of the heartbeats, and lists the controllers again.
func (s *Service) Reconfigure(heartbeatTimeout, sendTimeout time.Duration, priority int32) {
	s.mu.Lock()
	s.o.Manager.HeartbeatTimeout, s.o.SendTimeout, s.o.Priority = heartbeatTimeout, sendTimeout, priority
	s.mu.Unlock()
	// The manager stays silent for this long in order to count as dead, and a controller may still know the old value.
	s.post(func(time.Time) { s.m.o.HeartbeatTimeout = max(s.m.o.HeartbeatTimeout, heartbeatTimeout) })
	chans.Notify(s.relistNow)
}
