package group

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"skylark/codec"
)

const (
	episodes    = 3
	onewayGroup = "oneway"
)

// world is one run of the simulation: a group, its clients and their ledger.
type world struct {
	*rig
	ledger
	mix
	producer      *producer
	popConsumer   *popConsumer
	orderly       *orderlyConsumer
	keyed         *keyedConsumer
	audience      *audience
	grower        *grower
	switcher      *switcher
	lite          *liteConsumer
	deploy        *deploy
	newcomers     *newcomers
	locker        *locker
	administrator *administrator
	workloads     []workload
	archivist     *archivist
	commands      []string                   // of `skylark admin` that have succeeded
	expired       map[slot]codec.QueueOffset // where queues may begin after a limit of the log
	agedTo        int64                      // the log files that begin before it may expire

	working      sync.WaitGroup
	resting      atomic.Bool
	acknowledged chan struct{} // a client offers a value here after each success
	// forgetful are the servers that have lost data since the group was last in sync.
	forgetful []*machine
}

// workload is a client that takes one step after the other.
type workload struct {
	*session
	step func()
}

func TestSeeds(t *testing.T) {
	count := *seeds
	if testing.Short() {
		count = min(count, 6)
	}
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			mix, settings, controllers := drawMix(seed)
			if mix.liteTopics {
				settings += liteSettings
			}
			runSeed(t, seed, controllers, settings, func(r *rig) {
				w := newWorld(r)
				w.mix = mix
				w.note("mix: %+v", mix)
				w.simulate()
			})
		})
	}
}

func newWorld(r *rig) *world {
	w := &world{rig: r, ledger: newLedger(), acknowledged: make(chan struct{})}
	client := func(name string) *session {
		s := r.newSession(r.clients, name)
		s.acknowledged = w.acknowledged
		return s
	}
	w.producer = &producer{world: w, session: client("producer"), answers: map[*message]*codec.Command{}}
	w.popConsumer = &popConsumer{world: w, session: client("popper"), idleness: pick(r.rnd, 1, 2, 8)}
	w.orderly = &orderlyConsumer{world: w, session: client("orderly")}
	w.locker = &locker{world: w, session: client("locker")}
	w.administrator = &administrator{world: w, session: client("admin"), stored: map[string][]string{},
		gone: map[string]bool{}}
	w.archivist = newArchivist(w, client("archivist"))
	puller, committer := &puller{world: w, session: client("puller")}, &committer{w, client("offsets")}
	w.workloads = []workload{{w.producer.session, w.producer.step}, {w.popConsumer.session, w.popConsumer.step},
		{w.orderly.session, w.orderly.step}, {w.locker.session, w.locker.step}, {puller.session, puller.step},
		{w.administrator.session, w.administrator.step}, {committer.session, committer.step},
		{w.archivist.session, w.archivist.step}}
	return w
}

func (w *world) setUp() {
	master := w.awaitService()
	w.must(master, putTopic(topic, queues))
	w.must(master, putTopic(orderedTopic, 1))
	if w.has(expiring) {
		w.must(master, putTopicWith(orderedTopic, 1, longReserve))
	}
	w.archivist.setUp(master)
	if w.orderByKey {
		w.keyed = &keyedConsumer{world: w, session: w.newSession(w.clients, "keyed")}
		w.keyed.session.acknowledged, w.workloads = w.acknowledged, append(w.workloads, workload{w.keyed.session, w.keyed.step})
		w.keyed.setUp(master)
	}
	if w.broadcast {
		w.audience = newAudience(w, master)
	}
	for _, group := range []string{consumers, pullGroup, orderlyPops.group, onewayGroup, commitGroup + "0",
		commitGroup + "1", resetGroup + "0", resetGroup + "1", probePops.group} {
		w.must(master, putGroup(group, 16))
	}
	if w.growth {
		w.grower = newGrower(w.rig, master)
		w.workloads = append(w.workloads, workload{w.grower.session, w.grower.step})
	}
	if w.switching {
		w.switcher = newSwitcher(w.rig, master)
		w.workloads = append(w.workloads, workload{w.switcher.session, w.switcher.step})
	}
	if w.liteTopics {
		w.lite = newLiteConsumer(w.rig, master)
		w.workloads = append(w.workloads, workload{w.lite.session, w.lite.step})
	}
	if w.deploying {
		w.deploy = newDeploy(w.rig, master)
		w.workloads = append(w.workloads, workload{w.deploy.session, w.deploy.step})
	}
	if w.arriving {
		w.newcomers = newNewcomers(w.rig, master)
		w.workloads = append(w.workloads, workload{w.newcomers.session, w.newcomers.step})
	}
	if w.has(guarded) {
		w.must(master, putUser(codec.ReqAuthCreateUser, policyUser, "hush-reader"))
	}
	var all []*outgoing
	for range orderedCount {
		all = append(all, w.newMessage(batch, orderedTopic, 0))
	}
	w.must(master, sendBatch(all, false))
}

func (w *world) simulate() {
	if w.setUp(); w.inheriting {
		w.startStranger()
	}
	for range episodes {
		w.episode(w.chooseFaults())
		if w.has(expiring) {
			if w.age(w.awaitSync()); w.byteLimit {
				w.limitLog()
			}
		}
	}
	w.expireSome()
	w.finish()
	for _, m := range w.others(w.awaitSync()) {
		w.makeMaster(m)
		w.audit(m)
	}
	if w.has(majority) && !w.has(syncFlush) && w.rnd.IntN(4) == 0 && !w.t.Failed() {
		// This may cost the latest changes, but the group must serve again and agree on one state.
		clear(w.confirmed)
		w.must(w.awaitMaster(), putGroup("last", 1))
		w.cutPower(w.servers()...)
		w.expectEqualReplicas(w.repairAll())
	}
}

func (w *world) chooseFaults() func() {
	switch n := w.rnd.IntN(32); {
	case n < 4 && w.has(majority) && w.has(syncFlush):
		return w.powerCut
	case n == 4:
		return w.onewayCommit
	case n == 5 && len(w.controllers) > 1:
		return func() { w.replace(pick(w.rnd, w.controllers...)) }
	case n >= 6 && n < 12 && w.has(expiring):
		return w.longAbsence
	case n >= 12 && n < 14 && w.has(expiring):
		return w.fullDisks
	case n >= 14 && n < 17 && w.has(majority):
		return w.partition
	case n == 17:
		return w.plannedHandover
	case n >= 18 && n < 20 && w.retirement:
		return w.retireAndReturn
	case n >= 20 && n < 26 && w.reserve && w.has(tiered) && w.has(majority) && w.agedTo > 0:
		return pick(w.rnd, w.tierLosesObjects, w.tierLosesObjects, w.forgetTierSettings, w.tierIsUnmounted)
	case n >= 26 && n < 28 && w.has(majority):
		return w.damageLog
	case n == 28 && w.has(majority):
		return w.copyDamagedLog
	case n >= 29:
		return w.killWithLateLog
	case n%3 == 0 && w.switching:
		return w.strikeMovingRetries
	case n%3 == 1 && w.liteTopics:
		return w.strikeExpiringLiteTopics
	}
	return w.mixedFaults
}

// episode lets the clients work during some faults, repairs everything and checks the ledger.
func (w *world) episode(faults func()) {
	defer w.stopClients()
	if w.arriving {
		w.newcomers.arrive(w.awaitService())
	}
	if w.limited {
		w.setLimits(w.awaitService(), "3")
	}
	w.startClients()
	w.pass(w.upTo(1500 * time.Millisecond))
	w.expireSome()
	faults()
	w.pass(w.upTo(500 * time.Millisecond))
	if w.audit(w.repairAll()); w.t.Failed() {
		w.t.FailNow()
	}
	if w.arriving {
		w.newcomers.finish()
	}
}

// finish checks what must hold in the end.
func (w *world) finish() {
	master := w.awaitSync()
	if w.drain(master); w.orderByKey {
		w.keyed.finish(master)
	}
	if w.growth {
		w.grower.finish(master)
	}
	w.finishOptional(master)
	w.expectIdle(master, 11*time.Second, w.producer.serveChecks)
	w.drain(master) // nothing that was acknowledged has come again meanwhile
	w.audit(master)
	w.expectEqualReplicas(master)
}

// finishOptional lets the consumers of lite topics, of moving retries and of a deploy get all that they are owed.
func (w *world) finishOptional(master *machine) {
	if w.liteTopics {
		w.lite.finish(master)
	}
	if w.switching {
		w.switcher.finish(master)
	}
	if w.deploying {
		w.deploy.finish(master)
	}
}

func (w *world) startClients() {
	w.note("the clients start")
	w.resting.Store(false)
	for _, c := range w.workloads {
		w.working.Go(func() {
			for !w.resting.Load() {
				if c.route() != nil {
					c.step()
				}
				<-time.After(time.Duration(c.rnd.Int64N(int64(400 * time.Millisecond))))
			}
		})
	}
}

func (w *world) stopClients() {
	w.resting.Store(true)
	w.working.Wait()
}

// audit checks the ledger against a group that is in sync, while the clients rest.
func (w *world) audit(master *machine) {
	w.note("audit at %v", master)
	if w.limited {
		w.setLimits(master, "1000000")
	}
	w.watch()
	for _, c := range w.workloads {
		c.master = master
	}
	if w.lastLostPop.After(time.Now()) {
		w.lastLostPop = time.Now()
	}
	doubted := map[string]bool{}
	for name := range w.administrator.stored {
		doubted[name] = slices.Contains(w.entry("topic "+name).maybe, "")
	}
	w.auditTables(master)
	w.administrator.audit(master, doubted)
	w.auditQueues(master)
	w.archivist.audit(master)
	w.locker.audit()
	if w.orderly.popNext(); w.broadcast {
		w.audience.audit(master)
	}
}

// drain lets the consumers finish, until every message has arrived as often as it must.
func (w *world) drain(master *machine) {
	w.note("drain")
	for len(w.producer.open) > 0 {
		w.producer.decide()
	}
	var owed []string
	for end, p := time.Now().Add(2*time.Minute), w.popConsumer; ; elapse(time.Second) {
		w.producer.serveChecks()
		for empty := 0; empty < 2; p.held = nil {
			if p.popSome(32) == 0 {
				empty++
			}
			for _, h := range p.held {
				p.acknowledge(h)
			}
		}
		if owed = w.owed(w.auditQueues(master)); len(owed) == 0 {
			return
		}
		if time.Now().After(end) {
			w.fatalf("%s", strings.Join(owed, "; "))
		}
	}
}
