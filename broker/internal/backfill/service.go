package backfill

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"skylark/broker/internal/state"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/config"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/wording"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config *config.Set
	Clock  clock.Clock
	Log    *slog.Logger
	Store  *store.MessageStore
	State  *state.Log
	Topics *topic.Manager
	// Client has connections of its own, so that segments delay no other request.
	Client client.Options
	Group  Group
}

// Group is the replica group as this member sees it.
type Group interface {
	// Name is the same on all members.
	Name() string
	// Members returns the addresses of the others. With an error, some may be missing.
	Members(ctx context.Context) ([]string, error)
	// Replicated reports whether there should be others. It does not wait.
	Replicated() bool
	// FixedRoles reports whether the group has no controllers.
	FixedRoles() bool
	// Quorum reports whether a record is applied only once a majority has it.
	Quorum() bool
	// Master returns the address of this slave's master, or "".
	Master() string
	// MasterLog returns the ends of the master's log.
	MasterLog(ctx context.Context) (start, end store.PhyOffset, err error)
	// ImportTables copies the tables of a master that writes no state records. It reports false under any other.
	ImportTables(ctx context.Context) bool
	// Unsupported reports whether the error of a request means that the member at addr does not know it.
	Unsupported(ctx context.Context, addr string, err error) bool
	// EpochStart is where the last master of the confirmed log began, or -1.
	EpochStart() store.PhyOffset
	// Serving reports whether this broker serves clients as the master.
	Serving() bool
	// AcceptsLoss reports whether this broker has the master's role, and the operator lets it lead even if it is incomplete.
	AcceptsLoss(ctx context.Context) bool
	// Changed is called when the replica has become complete or incomplete.
	Changed()
}

// Service keeps one replica complete.
type Service struct {
	o      Options
	fill   *store.Backfill
	client *client.Client
	wake   chan struct{}
	bodies chan []byte // buffers for chunks

	// compared means that any hole in the archive is known; see noteCompared.
	compared atomic.Bool
	// awaited is the address of a member that was left out of that. Reads stop at every hole until it has been compared too.
	awaited atomic.Pointer[string]
	// unmerged is the address of a member that a compacted queue with pulled records waits for.
	unmerged atomic.Pointer[string]
	// tablesCount means that no better state than this replica's own tables can be had.
	tablesCount atomic.Bool
	// missing means that a member has offered messages which this replica lacks.
	missing           atomic.Bool
	remaining, copied atomic.Int64             // bytes
	tierAskDue        atomic.Int64             // when askForTier asks again, in steady ms
	surveyed          atomic.Pointer[[]string] // the members' addresses at the last survey
	problem           atomic.Pointer[string]

	// Only Run uses the rest.
	peers        map[string]*peer // by address
	inventoryDue int64            // in steady ms
	tierDue      int64            // when watchTier asks again, in steady ms
	failures     int              // rounds in a row
}

// New returns a Service for a store that has not started.
func New(o Options) *Service {
	svc := &Service{o: o, fill: o.Store.Backfill(), wake: make(chan struct{}, 1), bodies: make(chan []byte, chunksInFlight),
		peers: map[string]*peer{}}
	svc.fill.RepairIf(o.Group.Replicated)
	o.Client.NewBody = svc.newBody
	svc.client = client.New(o.Client).For(o.Config.Broker().BrokerName)
	svc.problem.Store(new(""))
	svc.compared.Store(o.Store.MinPhyOffset() == 0)
	return svc
}

// Close follows the end of Run.
func (svc *Service) Close() error { return svc.client.Close() }

var errNoSnapshot = errors.New("this replica lacks a snapshot of the tables and of the queues' ends")

var errDamagedLog = errors.New("this replica lacks damaged records of its log, which another member may have; " +
	"start all members, or set skipLostArchives=true to give those records up")

// Lacks returns why this replica is not complete, or nil. It asks no other server.
func (svc *Service) Lacks() error {
	if err := svc.fill.LacksTier(); err != nil {
		return svc.withProblem(err)
	}
	switch gap := svc.fill.Gap(); {
	case gap.QueueEnds, !svc.tablesCount.Load() && svc.lacksImage():
		return errNoSnapshot
	case svc.o.Store.AwaitsQueueEnds():
		return errDamagedLog
	case gap.Archive || svc.missing.Load():
		lack := errors.New("this replica lacks archived messages from before its log")
		if n := svc.remaining.Load(); n > 0 {
			lack = wording.Errorf("%v; %d bytes are left to copy", lack, n)
		}
		return svc.withProblem(lack)
	case !svc.compared.Load() && svc.mayHaveHoles() && !svc.o.Group.Serving():
		return svc.withProblem(errors.New("this replica has not compared its archive with the other members' yet"))
	}
	return nil
}

func (svc *Service) lacksImage() bool { return svc.o.State.LacksImage(svc.o.Group.EpochStart) }

func (svc *Service) mayHaveHoles() bool { return svc.o.Store.MinPhyOffset() > 0 && svc.mayArchive() }

func (svc *Service) mayArchive() bool {
	return svc.o.Topics.HadCompacted() || svc.o.Topics.LongestReserveHours() > 0
}

func (svc *Service) withProblem(lack error) error {
	if problem := *svc.problem.Load(); problem != "" {
		return wording.Errorf("%v: %s", lack, problem)
	}
	return lack
}

// AcceptGap gives up what the store lacks before its log. What a member offers later is still copied.
func (svc *Service) AcceptGap() error {
	gap := svc.fill.Gap()
	if gap == (store.LogGap{}) {
		return nil
	}
	svc.o.Log.Error("an incomplete replica is made master, and messages from before its log may be lost", "reason", svc.Lacks())
	if !gap.QueueEnds {
		if err := svc.fill.Prune(gap, new(store.ArchiveListing)); err != nil {
			svc.o.Log.Error("messages of topics that were deleted meanwhile may return", "error", err)
		}
	}
	return svc.fill.Close(gap)
}

// RuntimeInfo adds what the replica lacks, and the progress of its copy.
func (svc *Service) RuntimeInfo(info map[string]string) {
	if err := svc.Lacks(); err != nil {
		info["replicaLacks"] = err.Error()
	}
	if addr := cmp.Or(svc.awaited.Load(), svc.unmerged.Load()); addr != nil {
		info["archiveAwaits"] = *addr
	}
	info["archiveCopyRemainingBytes"] = strconv.FormatInt(svc.remaining.Load(), 10)
	info["archiveCopiedBytes"] = strconv.FormatInt(svc.copied.Load(), 10)
}

// Wake asks for a round, because the group has changed. It does not wait.
func (svc *Service) Wake() {
	chans.Notify(svc.wake)
}

const (
	// The pause between two rounds of an incomplete replica doubles, and begins anew when the group changes.
	firstPause, incompletePause = 10 * time.Millisecond, 250 * time.Millisecond
	completePause               = 5 * time.Second
	// quietFailures are not logged, since the first rounds after a start know no members yet.
	quietFailures = 12
)

// Run works until ctx ends.
func (svc *Service) Run(ctx context.Context) {
	svc.fill.OnLogExpiry(func() error {
		svc.askForTier(ctx)
		return ctx.Err() // at the stop nobody was asked
	})
	var lacked bool
	var tierErr error
	for backOff := firstPause; ctx.Err() == nil; {
		lacked = lacked || svc.Lacks() != nil
		svc.report(ctx, cmp.Or(svc.round(ctx), tierErr))
		svc.saveInventory()
		pause, lacks := completePause, svc.Lacks() != nil
		if lacks {
			pause, backOff = backOff, min(2*backOff, incompletePause)
		} else if lacked {
			svc.o.Log.Info("the replica is complete", "archiveCopiedBytes", svc.copied.Load())
			svc.o.Group.Changed()
		}
		if tierErr = svc.watchTier(ctx); tierErr != nil {
			svc.o.Log.Debug("the members were not asked for their tier", "error", tierErr)
		}
		if lacked = lacks; svc.sleep(ctx, pause) {
			backOff = firstPause
		}
	}
}

// sleep reports whether a change has ended it early.
func (svc *Service) sleep(ctx context.Context, d time.Duration) bool {
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer svc.o.Clock.AfterFunc(d, end).Stop()
	select {
	case <-ctx.Done():
		return false
	case <-svc.wake:
	case <-svc.fill.Changed():
		svc.o.Group.Changed()
	}
	return true
}

// report keeps the error of a round, and logs one of a series that keeps the replica incomplete.
func (svc *Service) report(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil || svc.Lacks() == nil {
		svc.failures = 0
		svc.problem.Store(new(""))
		return
	}
	svc.problem.Store(new(err.Error()))
	if svc.failures++; svc.failures == quietFailures {
		svc.o.Log.Warn("the replica is incomplete and cannot lead; it keeps trying", "error", err)
	}
}
