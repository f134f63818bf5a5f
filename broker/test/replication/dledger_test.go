package replication_test

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	. "skylark/broker/internal/brokertest"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// A store of DLedger is refused with the way out; nothing of it is touched.
func TestDLedgerIsRefused(t *testing.T) {
	f := func(conf string, dirs []string, want string) {
		t.Helper()
		fs := vfs.NewMem()
		for _, dir := range dirs {
			require.NoError(t, vfs.MkdirAllSync(fs, dir))
		}
		b, err := TryStart(t, Setup{Conf: conf, FS: fs})
		if want == "" {
			require.NoError(t, err)
			b.Stop()
			return
		}
		require.ErrorIs(t, err, broker.ErrDLedger)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "skylark store import")
		_, err = fs.Stat("/data/commitlog")
		require.Error(t, err, "nothing was made before it refused")
	}
	const member = "enableDLegerCommitLog=true\ndLegerGroup=g\ndLegerSelfId=n0\ndLegerPeers=n0-127.0.0.1:1\n"
	_, err := TryStart(t, Setup{Conf: member})
	require.ErrorContains(t, err, "needs the controller")
	f(member, []string{"/data/dledger-n0/data"}, "/data/dledger-n0 has messages")
	f("", []string{"/data/dledger-n0/data"}, "/data/dledger-n0 has messages")
	f("storePathDLedgerCommitLog=/elsewhere/dledger\n", []string{"/elsewhere/dledger/data"},
		"/elsewhere/dledger (storePathDLedger")
	f("storePathDLedgerCommitLog=/elsewhere/dledger\n", []string{path.Join("/elsewhere", "dledger")}, "")
	f("storePathDLedgerCommitLog=/elsewhere/dledger\n", nil, "")
	f("dLegerGroup=g\ndLegerSelfId=n0\n", []string{"/data/commitlog"}, "")
	f("", nil, "")
}

// DLedger's followers copy the leader's tables only now and then, and one of them may become the first master.
func TestLastLeaderBringsItsTopicsAndGroups(t *testing.T) {
	t.Parallel()
	for _, leader := range []bool{true, false} {
		old := Start(t, Setup{})
		require.Zero(t, old.CreateWithAttributes("Late", "+message.type=FIFO").Code)
		old.CreateTopic("Deleted", 1, 6)
		old.CreateTopic("Changed", 1, 6)
		old.CreateGroup("late", func(c *body.SubscriptionGroupConfig) { c.RetryMaxTimes = 3 })
		addr, receipt := old.Addr().String(), `{"logDir":"commitlog"}`
		if old.Stop(); leader {
			receipt = `{"logDir":"commitlog","leader":"` + addr + `"}`
		}
		require.NoError(t, vfs.WriteFileAtomic(vfs.OS, path.Join(old.Setup.Dir, "dledgerImport.json"), []byte(receipt), false))

		g := StartGuided(t)
		m := g.Broker("")
		m.CreateTopic("Changed", 2, 6)
		m.MustSend("Deleted", 0, "", "m")
		m.RemoveTopic("Deleted")
		s := Start(t, Setup{Conf: m.Setup.Conf + "advertiseAddr=" + addr, Dir: old.Setup.Dir, Namesrv: g.Dialer,
			Prepare: m.Setup.Prepare})
		s.Eventually(func() bool { return s.Cluster.CopyTables() == nil })
		for _, b := range []*Instance{m, s} {
			require.Nil(t, b.Topics.Get("Deleted"))
			require.EqualValues(t, 2, b.Topics.Get("Changed").Config.ReadQueueNums)
			require.Equal(t, leader, b.Topics.Get("Late") != nil)
			if require.Equal(t, leader, b.Groups.Get("late") != nil); leader {
				require.Equal(t, "FIFO", b.Topics.Get("Late").Config.Attributes["message.type"])
				require.EqualValues(t, 3, b.Groups.Get("late").Config.RetryMaxTimes)
			}
		}
	}
}
