package group

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/testkit/short"
	"skylark/internal/vfs"
)

const (
	brokerName = "broker-a"
	logDir     = "/store/commitlog"
	// logFileSize is mappedFileSizeCommitLog.
	logFileSize = 65536
	// waitLimit is how long a healthy majority may take to serve again, and a healthy group to catch up.
	waitLimit = 40 * time.Second

	commonSettings = `storePathRootDir=/store
brokerName=broker-a
brokerId=9
enableControllerMode=true
autoCreateTopicEnable=false
autoCreateSubscriptionGroup=false
mappedFileSizeCommitLog=65536
mappedFileSizeConsumeQueue=4000
mappedFileSizeTimerLog=4096
maxMessageSize=16384
maxHashSlotNum=64
maxIndexNum=1024
messageDelayLevel=1s 2s 4s
timerRollWindowSlot=16
transactionTimeOut=2000
transactionCheckInterval=2000
transactionCheckMax=1000
reviveQueueNum=2
`
	majority    = "haAckRule=majority\ntotalReplicas=3\n"
	allAck      = "allAckInSyncStateSet=true\n"
	syncFlush   = "flushDiskType=SYNC_FLUSH\n"
	suppression = "duplicateSuppressionEnable=true\nduplicateWindowCount=4096\nduplicateWindowMillis=3600000\n"
	balanced    = "proxyProtocolTrustedNetworks=127.0.0.31/32\n" // the clients' machine, which then sends the header
	tiered      = "messageStorePlugIn=" + config.TieredPlugIn + "\nobjectStoreEndpoint=tier.invalid\nobjectStoreBucket=tier\n"
	guarded     = `authenticationEnabled=true
authorizationEnabled=true
innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"hush-root"}
`
)

// rig is three brokers, their controllers and a network. It lives in a bubble of testing/synctest.
type rig struct {
	t               *testing.T
	seed            uint64
	rnd             *rand.Rand // of the test's own goroutine
	settings        string
	source          *rig // of a group that mirrors another, whose network and trace it shares
	net             *network
	tier            *vfs.MemFS // the object store that the brokers share
	brokers         []*machine
	controllers     []*machine
	stranger        *stranger // or nil
	clients         *machine  // where the sessions of a workload run
	observerMachine *machine
	observer        *session // for set-up and checks
	sessions        []*session
	dying           sync.WaitGroup
	lastMessage     atomic.Int64
	readFiles       sync.Map // the names of the log files that any broker has read from
	// masters and leaders are who was seen in each master epoch and in each term of the controllers.
	masters map[int32]string
	leaders map[string]string
	// confirmed are the records that any broker has confirmed, by their offsets.
	confirmed map[int64][]byte
	// damaged is where the logs may differ for now.
	damaged span

	began   time.Time
	traceMu sync.Mutex
	trace   bytes.Buffer
	// relistedAt is when a master has noticed the last objects that were restored to the tier.
	relistedAt time.Time
}

// usingPebble admits one run with key-value queues at a time. Pebble keeps channels in a sync.Pool, and a channel must not
// leave its bubble. Two collections empty the pool.
var usingPebble sync.Mutex

// run gives f a group that is in sync. settings are added to those of every broker.
func run(t *testing.T, seed uint64, controllers int, settings string, f func(r *rig)) {
	short.Skip(t, "a short run has only a few random seeds")
	runSeed(t, seed, controllers, settings, f)
}

// runSeed is run for a test that has a short form.
func runSeed(t *testing.T, seed uint64, controllers int, settings string, f func(r *rig)) {
	if strings.Contains(settings, keyValueQueues) {
		usingPebble.Lock()
		defer usingPebble.Unlock()
		runtime.GC()
		runtime.GC()
	}
	defer watchForHang(t).Stop()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 0)), settings: settings, net: newNetwork(),
			began: time.Now()}
		defer r.close()
		r.startGroup(controllers)
		f(r)
	})
}

func (r *rig) startGroup(controllers int) {
	r.masters, r.leaders, r.tier = map[int32]string{}, map[string]string{}, vfs.NewMem()
	r.confirmed = map[int64][]byte{}
	for i := range byte(3) {
		r.brokers = append(r.brokers, r.newMachine(fmt.Sprint("b", i+1), 11+i, brokerPort))
	}
	for i := range byte(controllers) {
		r.controllers = append(r.controllers, r.newMachine(fmt.Sprint("c", i+1), 21+i, controllerPort))
	}
	r.clients = r.newMachine("clients", 31, 0)
	r.observerMachine = r.newMachine("observer", 32, 0)
	r.observerMachine.observer = true
	r.observer = r.newSession(r.observerMachine, "observer")
	for _, m := range r.controllers {
		m.start()
	}
	r.await("the controllers have a leader", func() bool { return r.observer.leader() != nil })
	for _, m := range r.brokers {
		m.start()
		elapse(r.upTo(300 * time.Millisecond)) // so that the brokers' timers do not fire together
	}
	r.awaitSync()
}

// watchForHang ends the tests with an explanation if virtual time stands still. That happens when a
// goroutine waits for a mutex whose holder waits for the network or a timer.
func watchForHang(t *testing.T) *time.Timer {
	return time.AfterFunc(*hangAfter, func() {
		stacks := make([]byte, 64<<20)
		fmt.Fprintf(os.Stderr, "%s hangs. These goroutines keep virtual time from passing:\n\n", t.Name())
		for g := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
			if head, _, _ := strings.Cut(g, "\n"); strings.Contains(head, "bubble") &&
				!strings.Contains(head, "durable") {
				fmt.Fprintf(os.Stderr, "%s\n\n", g)
			}
		}
		os.Exit(2)
	})
}

func (r *rig) newMachine(name string, host byte, port uint16) *machine {
	if r.source != nil {
		name, host = "m"+name, host+100
	}
	m := &machine{rig: r, name: name, ip: netip.AddrFrom4([4]byte{127, 0, 0, host}), port: port, disk: r.newDisk()}
	r.net.machines.Store(m.ip, m)
	return m
}

// newDisk notices reads by the question that comes before each: whether the bytes are in memory.
func (r *rig) newDisk() *vfs.MemFS {
	return vfs.NewMemWith(vfs.MemOptions{Resident: func(name string, _, _ int64) (bool, error) {
		if strings.HasPrefix(name, logDir) {
			r.readFiles.Store(name, true)
		}
		return true, nil
	}})
}

func (r *rig) servers() []*machine { return slices.Concat(r.controllers, r.brokers) }

func (r *rig) machineAt(ip netip.Addr) *machine {
	found, _ := r.net.machines.Load(ip)
	m, _ := found.(*machine)
	return m
}

// others are the brokers but m.
func (r *rig) others(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(r.brokers), func(b *machine) bool { return b == m })
}

func (r *rig) has(settings string) bool { return strings.Contains(r.settings, settings) }

func (r *rig) brokerSettings(m *machine) string {
	var addrs []string
	for _, c := range r.controllers {
		addrs = append(addrs, c.addr())
	}
	return fmt.Sprintf("%sbrokerIP1=%v\nbrokerIP2=%[2]v\ncontrollerAddr=%s\n%s", commonSettings, m.ip,
		strings.Join(addrs, ";"), cmp.Or(m.settings, r.settings))
}

func (r *rig) controllerSettings(m *machine) string {
	var peers []string
	for _, c := range r.controllers {
		peers = append(peers, c.name+"-"+c.addr())
	}
	return fmt.Sprintf("controllerDLegerGroup=g\ncontrollerDLegerSelfId=%v\ncontrollerDLegerPeers=%s\n"+
		"controllerStorePath=/controller\nbindAddress=%v\n", m, strings.Join(peers, ";"), m.ip)
}

func (r *rig) close() {
	if r.stranger != nil {
		r.stranger.end(false)
	}
	for _, m := range r.servers() {
		m.end(false)
	}
	for _, s := range r.sessions {
		_ = s.client.Close()
	}
	r.dying.Wait()
	elapse(time.Minute) // for timeouts that nobody has cancelled
	if r.source == nil && (*showTrace || r.t.Failed()) {
		r.t.Logf("settings: %q\n%s", r.settings, &r.trace)
	}
}

func (r *rig) write(who, line string) {
	r = cmp.Or(r.source, r)
	r.traceMu.Lock()
	defer r.traceMu.Unlock()
	fmt.Fprintf(&r.trace, "%8.4f %-8s %s\n", time.Since(r.began).Seconds(), who, line)
}

func (r *rig) note(format string, args ...any) { r.write("====", fmt.Sprintf(format, args...)) }

func (r *rig) logged(m *machine, line []byte) {
	r.write(m.name, strings.TrimPrefix(string(bytes.TrimSpace(line)), "level="))
	if bytes.Contains(line, []byte("processor failed")) {
		r.failf("panic: in a request to %v", m)
	}
}

// failf reports a broken promise. The text begins with its kind and a colon.
func (r *rig) failf(format string, args ...any) {
	r.t.Helper()
	r.note("FAILED "+format, args...)
	r.t.Errorf("at %.4f s: %s", time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

// fatalf is failf and the end of the test. Only the test's own goroutine may call it.
func (r *rig) fatalf(format string, args ...any) {
	r.t.Helper()
	r.failf(format, args...)
	r.t.FailNow()
}

func (r *rig) upTo(d time.Duration) time.Duration { return time.Duration(r.rnd.Int64N(int64(d))) }

func pick[T any](rnd *rand.Rand, from ...T) T { return from[rnd.IntN(len(from))] }

// within reports whether a condition comes true in time.
func within(limit time.Duration, done func() bool) bool {
	for end, pause := time.Now().Add(limit), 10*time.Millisecond; !done(); pause = min(2*pause, time.Second/2) {
		if time.Now().After(end) {
			return false
		}
		elapse(pause)
	}
	return true
}

func (r *rig) await(what string, done func() bool) {
	r.t.Helper()
	if !within(waitLimit, done) {
		r.fatalf("no progress: waited %v until %s", waitLimit, what)
	}
}

// epochs returns nil if the broker does not answer.
func (r *rig) epochs(m *machine) *body.EpochEntryCache {
	var cache body.EpochEntryCache
	if !m.running() || !decoded(r.observer.callAt(m, request(codec.ReqGetBrokerEpochCache, nil, nil)), &cache) {
		return nil
	}
	return &cache
}

func lastEpoch(cache *body.EpochEntryCache) int32 {
	if cache == nil || len(cache.EpochList) == 0 {
		return 0
	}
	return cache.EpochList[len(cache.EpochList)-1].Epoch
}

// awaitMaster returns the running broker that the controllers have elected, once it has taken that role.
func (r *rig) awaitMaster() (m *machine) {
	r.t.Helper()
	r.await("the group has a master", func() bool {
		m = r.servingMaster(r.observer.lookUp())
		return m != nil
	})
	return m
}

func (r *rig) servingMaster(v view) *machine {
	if v.master == nil {
		return nil
	}
	if cache := r.epochs(v.master); cache == nil || cache.BrokerID != codec.MasterID ||
		lastEpoch(cache) != v.epoch {
		return nil
	}
	return v.master
}

// awaitSync returns the master once all three brokers are complete, in the SyncStateSet, and have logs of one length.
func (r *rig) awaitSync() (master *machine) {
	r.t.Helper()
	inSync := func() bool {
		v := r.observer.lookUp()
		if master = r.servingMaster(v); master == nil || len(v.inSync) < len(r.brokers) {
			return false
		}
		var status body.HARuntimeInfo
		if !decoded(r.observer.callAt(master, request(codec.ReqGetBrokerHAStatus, nil, nil)), &status) ||
			status.InSyncSlaveNums < 2 {
			return false
		}
		want := r.epochs(master)
		return want != nil && !slices.ContainsFunc(r.others(master), func(m *machine) bool {
			got := r.epochs(m)
			return got == nil || got.BrokerID == codec.MasterID || got.MaxOffset != want.MaxOffset ||
				r.runtimeInfo(m)["replicaLacks"] != ""
		})
	}
	r.awaitCopied("all brokers are in sync", inSync)
	r.note("in sync, with master %v", master)
	return master
}

// awaitCopied is await for what needs the copy of the archives, which may be throttled.
func (r *rig) awaitCopied(what string, done func() bool) {
	r.t.Helper()
	if !within(waitLimit, done) && !within(r.copyTimeLeft(), done) {
		r.fatalf("no progress: waited %v until %s", waitLimit, what)
	}
}

// throttled limits the copy of the archives to throttledRate bytes a second.
const throttled, throttledRate = "archiveCopyBytesPerSecond=5000\n", 5000

// copyTimeLeft returns how long the throttle keeps some replica incomplete, with a second for the requests. It is 0 if no
// copy is throttled.
func (r *rig) copyTimeLeft() (longest time.Duration) {
	for _, m := range r.brokers {
		if left, _ := strconv.Atoi(r.runtimeInfo(m)["archiveCopyRemainingBytes"]); left > 0 && r.has(throttled) {
			longest = max(longest, time.Duration(left)*time.Second/throttledRate+time.Second)
		}
	}
	return longest
}

// delayLog makes the replication port's traffic from a master late, and leaves the other ports alone.
func (r *rig) delayLog(master *machine, d time.Duration) {
	r.note("the log of %v is %v late", master, d)
	r.net.add(linkFault{from: master, port: replicationPort, delay: d})
}

// failOver kills the master and returns its successor once that takes messages.
func (r *rig) failOver(master *machine) *machine {
	r.t.Helper()
	master.kill()
	r.net.heal()
	return r.awaitService()
}

// probeTopic takes the messages that show that a master serves.
const probeTopic = "probe"

// awaitService returns the master once it has acknowledged a message.
func (r *rig) awaitService() (m *machine) {
	r.t.Helper()
	r.await("a master acknowledges a message", func() bool {
		if m = r.servingMaster(r.observer.lookUp()); m == nil {
			return false
		}
		answer := r.observer.callAt(m, r.newMessage(plain, probeTopic, 0).request())
		if answer != nil && answer.Code == codec.RespTopicNotExist {
			r.observer.callAt(m, putTopic(probeTopic, 1))
		}
		return succeeded(answer)
	})
	r.note("%v serves", m)
	return m
}

// handOver asks a master to pass its role on, and reports whether it has.
func (r *rig) handOver(master *machine) bool {
	r.note("%v hands over", master)
	return succeeded(r.observer.callFor(15*time.Second, master,
		request(codec.ReqHandover, &codec.HandoverRequestHeader{To: -1, WaitMillis: 3000}, nil)))
}

// must sends a request that has to succeed.
func (r *rig) must(m *machine, req *codec.Command) *codec.Command {
	r.t.Helper()
	answer := r.observer.callAt(m, req)
	if !succeeded(answer) {
		r.fatalf("refused without a fault: request %d to %v: %s", req.Code, m, outcome(answer))
	}
	elapse(time.Microsecond) // the observer has no latency, and would overtake what the request has set off
	return answer
}

func (r *rig) credentials() client.Credentials {
	if !r.has(guarded) {
		return client.Credentials{}
	}
	return client.Credentials{AccessKey: "root", SecretKey: "hush-root"}
}

// elapse lets virtual time pass and everything come to rest. Only the test's own goroutine may call it.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
