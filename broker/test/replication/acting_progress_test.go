package replication_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/waiting"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/vfs"
)

// heldKind is a way in which a message waits.
type heldKind struct {
	queue string
	send  func(b *Instance, text string)
	// passed reports whether the progress that b would give its master lies after all that b has of the queue.
	passed func(b *Instance) bool
	// served returns the messages that b has delivered, or asks their producer about.
	served func(b *Instance) []string
}

func delivered(b *Instance) []string { return Texts(b.All("T", 0)) }

var heldKinds = map[string]heldKind{
	"delayed": {
		queue: codec.ScheduleTopic,
		send:  func(b *Instance, text string) { b.MustSend("T", 0, "DELAY\x011", text) },
		passed: func(b *Instance) bool {
			return b.Delivery.Engines().Schedule.Offsets()[1] == int64(b.Store().MaxOffset(codec.ScheduleTopic, 0))
		},
		served: delivered,
	},
	"timer": {
		queue: codec.TimerTopic,
		send:  func(b *Instance, text string) { b.MustSend("T", 0, Uniq(text)+"\x02TIMER_DELAY_MS\x01500", text) },
		passed: func(b *Instance) bool {
			cp, all := b.Timer().Checkpoint(), b.All(codec.TimerTopic, 0)
			return len(all) > 0 && cp.LastTimerQueueOffset == int64(b.Store().MaxOffset(codec.TimerTopic, 0)) &&
				cp.LastReadTimeMs > waiting.Number(&all[len(all)-1], codec.PropTimerOutMs)
		},
		served: delivered,
	},
	"half": {
		queue: codec.HalfTopic,
		send:  func(b *Instance, text string) { b.MustSend("T", 0, HalfProps("pg"), text) },
		passed: func(b *Instance) bool {
			return b.Committed(codec.TransGroup, codec.HalfTopic) == b.Store().MaxOffset(codec.HalfTopic, 0)
		},
		served: func(b *Instance) (open []string) {
			for _, rec := range b.All(codec.HalfTopic, 0) {
				if n, _ := b.Transactions().OpenIn(rec.PhyOffset, rec.PhyOffset+1); n > 0 {
					open = append(open, string(rec.Body))
				}
			}
			return open
		},
	},
}

const (
	// holding delivers nothing. Without flushes, the version of its timer's checkpoint stays below the slave's.
	holding     = "messageDelayLevel=1h\ntimerStopDequeue=true\ntimerFlushIntervalMs=3600000\n"
	delivering  = delayLevels + "timerFlushIntervalMs=10\nflushCommitLogThoroughInterval=10\n"
	delayLevels = "messageDelayLevel=1s 2s 3s\n"
)

// actingGroup is a master that delivers nothing before it has been away, its slave, and a broker of another group.
type actingGroup struct {
	*testing.T
	heldKind
	conf                 string
	master, slave, other *Instance
}

func eachHeldKind(t *testing.T, f func(g *actingGroup)) {
	for name, kind := range heldKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shared := "namesrvAddr=" + StartNameServer(t) + "\nmappedFileSizeCommitLog=65536\ntimerPrecisionMs=100\n"
			g := &actingGroup{T: t, heldKind: kind, conf: shared + strings.Replace(actingConf, delayLevels, "", 1)}
			g.other = StartReplica(t, shared+"brokerName=broker-b\ntransactionTimeOut=3600000\n")
			g.master = g.start(vfs.NewMem(), holding)
			g.other.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
			g.master.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
			g.master.CreateTopic("filler", 1, codec.PermRead|codec.PermWrite)
			f(g)
		})
	}
}

func (g *actingGroup) start(disk vfs.FS, conf string) *Instance {
	b := Start(g.T, Setup{Conf: g.conf + conf, FS: disk, Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }})
	b.Eventually(func() bool { return !b.Self.Isolated.Load() })
	return b
}

func (g *actingGroup) startSlave(disk vfs.FS, conf string) {
	g.slave = g.start(disk, "brokerRole=SLAVE\nbrokerId=1\n"+delivering+conf)
}

func (g *actingGroup) awaitSlave() {
	g.slave.Eventually(func() bool { return g.slave.Cluster.CopyTables() == nil && g.slave.State.Status().Complete })
	g.master.AwaitCopy(g.slave)
}

func (g *actingGroup) restartSlave() {
	g.slave.HangUpAndStop()
	g.startSlave(g.slave.Setup.FS, "")
}

var slaveLives = map[string]func(*actingGroup){
	"slave runs on":  func(*actingGroup) {},
	"slave restarts": (*actingGroup).restartSlave,
}

// awaitActing waits until the slave has passed on all that it has, which includes text.
func (g *actingGroup) awaitActing(text string) {
	g.slave.Eventually(func() bool {
		return g.slave.Self.Acting.Load() && slices.Contains(g.served(g.other), text) && g.passed(g.slave)
	})
}

func (g *actingGroup) resumeMaster(disk vfs.FS, conf string) {
	g.master = g.start(disk, conf)
	g.slave.Eventually(func() bool { return !g.slave.Self.Acting.Load() })
	g.awaitSlave()
}

// comeBack starts the master again, and returns what it has served once a new message has had its turn.
func (g *actingGroup) comeBack() []string {
	g.resumeMaster(g.master.Setup.FS, delivering)
	g.send(g.master, "new")
	g.master.Eventually(func() bool { return slices.Contains(g.served(g.master), "new") })
	return g.served(g.master)
}

func (g *actingGroup) awaitServed(text string) {
	g.master.Eventually(func() bool { return slices.Contains(append(g.served(g.master), g.served(g.other)...), text) })
}

func TestMasterServesWhatCameAfterTheActingSlavesLog(t *testing.T) {
	eachHeldKind(t, func(g *actingGroup) {
		g.startSlave(vfs.NewMem(), "")
		g.send(g.master, "copied")
		g.awaitSlave()
		g.slave.HangUpAndStop()
		g.send(g.master, "lacking")
		g.master.HangUpAndStop()
		g.startSlave(g.slave.Setup.FS, "")
		g.awaitActing("copied")
		require.NotContains(g, g.comeBack(), "copied")
		g.awaitServed("lacking") // the slave still acts while it catches up
	})
}

func TestMasterServesWhatCameBeforeTheActingSlavesLog(t *testing.T) {
	for name, meanwhile := range slaveLives {
		t.Run(name, func(t *testing.T) {
			eachHeldKind(t, func(g *actingGroup) {
				g.send(g.master, "lacking")
				g.master.FillFiles("filler", 2)
				g.startSlave(vfs.NewMem(), "syncFromLastFile=true\n")
				g.send(g.master, "copied")
				g.awaitSlave()
				require.EqualValues(g, 1, g.slave.Store().MinOffset(g.queue, 0))
				g.master.HangUpAndStop()
				g.awaitActing("copied")
				meanwhile(g)
				g.awaitActing("copied")
				require.Contains(g, g.comeBack(), "lacking")
				require.Less(g, int(g.master.Committed(codec.TransGroup, codec.HalfTopic)), 1, "a restart would go by it")
			})
		})
	}
}

func TestMasterServesWhatTheActingSlaveHadToDelete(t *testing.T) {
	eachHeldKind(t, func(g *actingGroup) {
		disk := vfs.NewMem()
		g.startSlave(disk, "")
		g.send(g.master, "lacking")
		g.master.FillFiles("filler", 2)
		g.send(g.master, "copied")
		g.awaitSlave()
		disk.SetUsage(&vfs.DiskUsage{UsedRatio: 0.87})
		g.slave.Eventually(func() bool {
			g.slave.Store().DeleteExpiredFiles()
			return g.slave.Store().MinOffset(g.queue, 0) == 1
		})
		disk.SetUsage(nil)
		g.master.HangUpAndStop()
		g.awaitActing("copied")
		require.Contains(g, g.comeBack(), "lacking")
	})
}

func TestMasterRepeatsNothingIfNoMessageWaitsBeforeTheActingSlavesLog(t *testing.T) {
	eachHeldKind(t, func(g *actingGroup) {
		g.master.FillFiles("filler", 2)
		g.startSlave(vfs.NewMem(), "syncFromLastFile=true\n")
		g.send(g.master, "copied")
		g.awaitSlave()
		require.Positive(g, g.slave.Store().MinPhyOffset())
		g.master.HangUpAndStop()
		g.awaitActing("copied")
		g.resumeMaster(g.master.Setup.FS, delivering)
		g.slave.Eventually(func() bool { return g.passed(g.slave) }) // by the master's word
		g.master.HangUpAndStop()
		g.slave.Eventually(g.slave.Self.Acting.Load)
		require.Equal(g, []string{"new"}, g.comeBack())
	})
}

// The slave has handled a message that a power loss takes from the master, and another message gets its offset.
func TestMasterServesWhatReplacesTheEndOfTheActingSlavesLog(t *testing.T) {
	for name, meanwhile := range slaveLives {
		t.Run(name, func(t *testing.T) {
			eachHeldKind(t, func(g *actingGroup) {
				g.startSlave(vfs.NewMem(), "")
				g.send(g.master, "copied")
				g.awaitSlave()
				afterPowerLoss := g.master.Setup.FS.(*vfs.MemFS).CloneAll()
				g.send(g.master, "lost")
				g.awaitSlave()
				g.master.HangUpAndStop()
				g.awaitActing("lost")

				g.resumeMaster(afterPowerLoss, holding)
				g.send(g.master, "replacement")
				g.send(g.master, "next")
				g.awaitSlave()
				meanwhile(g)
				g.master.HangUpAndStop()
				g.awaitActing("next")
				require.Contains(g, append(g.comeBack(), g.served(g.other)...), "replacement")
			})
		})
	}
}

// The slave's log is cut while its timer is not running.
func TestMasterServesWhatReplacesTheLogOfAStoppedSlave(t *testing.T) {
	eachHeldKind(t, func(g *actingGroup) {
		g.startSlave(vfs.NewMem(), "")
		g.send(g.master, "copied")
		g.awaitSlave()
		afterPowerLoss := g.master.Setup.FS.(*vfs.MemFS).CloneAll()
		g.send(g.master, "lost")
		g.awaitSlave()
		g.master.HangUpAndStop()
		g.awaitActing("lost")
		g.slave.HangUpAndStop()

		g.master = g.start(afterPowerLoss, holding)
		g.startSlave(g.slave.Setup.FS, "")
		g.awaitSlave()
		g.send(g.master, "replacement")
		g.send(g.master, "next")
		g.awaitSlave()
		g.restartSlave()
		g.master.HangUpAndStop()
		g.awaitActing("next")
		require.Contains(g, append(g.comeBack(), g.served(g.other)...), "replacement")
	})
}

// The check point has left the timer, so only the revive offset says whether its message was returned.
func TestMasterReturnsWhatWasPoppedBeforeTheActingSlavesLog(t *testing.T) {
	shared := "namesrvAddr=" + StartNameServer(t) + "\nmappedFileSizeCommitLog=65536\ntimerPrecisionMs=100\n"
	g := &actingGroup{T: t, conf: shared + PopConf + strings.Replace(actingConf, delayLevels, "", 1)}
	g.master = g.start(vfs.NewMem(), delivering+"reviveQueueNum=1\nreviveInterval=3600000\n")
	g.master.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	g.master.CreateTopic("filler", 1, codec.PermRead|codec.PermWrite)
	g.master.CreateGroup("g", nil)
	g.master.Eventually(func() bool { // POP starts a moment after the broker is online
		return g.master.Do(PopRequest("T", -1, 1, time.Second, 0, nil)).Code == codec.RespPollingTimeout
	})
	revive := g.master.Pop().ReviveTopic()
	g.master.MustSend("T", 0, "", "lacking")
	g.master.WaitQueue("T", 0, 1)
	require.Len(t, g.master.PopN("T", 1, 100*time.Millisecond), 1)
	g.master.WaitQueue(revive, 0, 1)
	g.master.FillFiles("filler", 2)
	g.startSlave(vfs.NewMem(), "syncFromLastFile=true\nreviveQueueNum=1\n")
	g.awaitSlave()
	g.master.HangUpAndStop()
	g.slave.Eventually(g.slave.Pop().Acting)
	g.slave.Eventually(func() bool { _, ok := g.slave.Offsets.Query(codec.ReviveGroup, revive, 0); return ok })

	g.resumeMaster(g.master.Setup.FS, delivering+"reviveQueueNum=1\nreviveInterval=10\n")
	g.master.MustSend("T", 0, "", "new")
	var again []string
	g.master.Eventually(func() bool {
		for _, m := range g.master.PopN("T", 32, 100*time.Millisecond) {
			if m.Reconsume > 0 {
				again = append(again, m.Body)
			}
		}
		return slices.Contains(again, "new")
	})
	require.Contains(t, again, "lacking")
}

// A producer with a cached route reaches the master before it is online, and its message gets the offset of a lost one.
func TestMasterServesWhatItTookBeforeItWasOnline(t *testing.T) {
	eachHeldKind(t, func(g *actingGroup) {
		g.startSlave(vfs.NewMem(), "")
		g.send(g.master, "copied")
		g.awaitSlave()
		afterPowerLoss := g.master.Setup.FS.(*vfs.MemFS).CloneAll()
		g.send(g.master, "lost")
		g.awaitSlave()
		g.slave.HangUpAndStop()
		g.master.HangUpAndStop()

		reachable, connect := context.WithCancel(g.Context())
		defer connect()
		g.master = Start(g.T, Setup{Conf: g.conf + delivering, FS: afterPowerLoss,
			Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" },
			Namesrv: client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
				select {
				case <-reachable.Done():
				case <-ctx.Done():
				}
				return new(net.Dialer).DialContext(ctx, network, addr)
			})})
		g.send(g.master, "replacement")
		if g.queue == codec.TimerTopic { // the timer's progress covers only what was due when the slave acted
			g.master.WaitQueue(g.queue, 0, 2)
			due := waiting.Number(&g.master.All(g.queue, 0)[1], codec.PropTimerOutMs)
			g.other.Eventually(func() bool { return time.Now().UnixMilli() > due+200 }) // two steps of the wheel
		}
		g.startSlave(g.slave.Setup.FS, "")
		g.awaitActing("lost")
		require.True(g, g.master.Self.Isolated.Load())
		connect()
		g.master.Eventually(func() bool { return !g.master.Self.Isolated.Load() })
		g.send(g.master, "new")
		g.master.Eventually(func() bool { return slices.Contains(g.served(g.master), "new") })
		require.Equal(g, []string{"replacement", "new"}, g.served(g.master))
	})
}

func TestFormerMasterStartsAsSlaveThoughItsTimerCheckpointIsNotWritten(t *testing.T) {
	disk := vfs.NewMem()
	b := Start(t, Setup{Conf: "timerPrecisionMs=100\ntimerFlushIntervalMs=10\n", FS: disk})
	b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	heldKinds["timer"].send(b, "due")
	b.Eventually(func() bool { return heldKinds["timer"].passed(b) })
	b.HangUpAndStop()
	disk.FailSyncs(func(name string) error {
		if strings.HasSuffix(name, "timercheck") {
			return syscall.ENOSPC
		}
		return nil
	})
	b = Start(t, Setup{Conf: "timerPrecisionMs=100\nbrokerRole=SLAVE\nbrokerId=1\n", FS: disk})
	disk.FailSyncs(nil)
	require.Equal(t, []string{"due"}, delivered(b))
}
