package operations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/vfs"
)

// withLockOnActingMaster has pops acknowledge c1 and c2 beyond the offset. A puller then has the queue on the acting master.
// It handles b1 and c1 and commits nothing, so the key c would end on c1.
func withLockOnActingMaster(t *testing.T, escapes bool, test func(f *fleet, master, slave *Instance)) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(fmt.Sprint(scope, " escapes=", escapes), func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.Stop()
				master, slave := f.startPair(
					fmt.Sprintf("enableSlaveActingMaster=true\nslaveReadEnable=true\nenableRemoteEscape=%v\n", escapes), 3000)
				slave = onTheDialersHost(slave)
				master.CreateTopic("T", 1, 6)
				master.SetOrderScope(scope)
				master.SendKeyed("b:b1", "c:c1", "c:c2")
				ackAllButTheFirst(master)
				master.HangUpAndStop()
				Elapse(15 * time.Second)
				require.True(f, slave.Self.Acting.Load())
				q := slave.Self.Queue("T", 0)
				require.NotEmpty(f, slave.Lock("g", "puller", q))
				slave.Unlock("g", "puller", q)
				test(f, master, slave)
			})
		})
	}
}

// onTheDialersHost moves a slave to the host that its connections come from, by which a returning master knows it.
func onTheDialersHost(b *Instance) *Instance {
	b.HangUpAndStop()
	prepare := b.Setup.Prepare
	b.Setup.Conf += "brokerIP1=127.0.0.2\n"
	b.Setup.Prepare = func(b *Broker) {
		prepare(b)
		b.Options.Listen = []string{"127.0.0.2:0", "127.0.0.2:0"}
	}
	return comeBack(b)
}

func ackAllButTheFirst(b *Instance) {
	got := b.PopOrdered("", 32)
	require.Equal(b.T, []string{"b1", "c1", "c2"}, PopTexts(got))
	b.MustAck(got[1])
	b.MustAck(got[2])
	b.Change(got[0], time.Millisecond)
	Elapse(12 * time.Second) // in which all is saved and copied
}

// comeBack starts a stopped replica, and lets the others learn of it.
func comeBack(b *Instance) *Instance {
	b = Start(b.T, b.Setup)
	Elapse(15 * time.Second)
	return b
}

func killAndComeBack(b *Instance) *Instance {
	files := b.Setup.FS.(*vfs.MemFS).CloneAll()
	b.HangUpAndStop()
	b.Setup.FS = files
	return comeBack(b)
}

func TestLockOnActingMasterEndsTheOrderOfTheMaster(t *testing.T) {
	for _, escapes := range []bool{false, true} {
		withLockOnActingMaster(t, escapes, func(f *fleet, master, _ *Instance) {
			master = comeBack(master)
			ackAllButTheFirst(master)
			master.HangUpAndStop()
			require.Equal(f, []string{"b1"}, PopTexts(comeBack(master).PopOrdered("", 32)), "the lock ends no later order")
		})
	}
}

func TestActingMasterRemembersItsLocksOverARestart(t *testing.T) {
	withLockOnActingMaster(t, true, func(f *fleet, master, slave *Instance) {
		slave = killAndComeBack(slave)
		require.Equal(f, []string{"b1", "c1", "c2"}, PopTexts(slave.PopOrdered("", 32)))
		require.Equal(f, []string{"b1", "c1", "c2"}, PopTexts(comeBack(master).PopOrdered("", 32)))
	})
}
