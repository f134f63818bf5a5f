package broker

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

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
		b, err := tryStart(t, setup{conf: conf, fs: fs})
		if want == "" {
			require.NoError(t, err)
			b.stop()
			return
		}
		require.ErrorIs(t, err, ErrDLedger)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "skylark store import")
		_, err = fs.Stat("/data/commitlog")
		require.Error(t, err, "nothing was made before it refused")
	}
	const member = "enableDLegerCommitLog=true\ndLegerGroup=g\ndLegerSelfId=n0\ndLegerPeers=n0-127.0.0.1:1\n"
	_, err := tryStart(t, setup{conf: member})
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
		old := start(t, setup{})
		require.Zero(t, old.createWithAttributes("Late", "+message.type=FIFO").Code)
		old.createTopic("Deleted", 1, 6)
		old.createTopic("Changed", 1, 6)
		old.createGroup("late", func(c *body.SubscriptionGroupConfig) { c.RetryMaxTimes = 3 })
		addr, receipt := old.Addr().String(), `{"logDir":"commitlog"}`
		if old.stop(); leader {
			receipt = `{"logDir":"commitlog","leader":"` + addr + `"}`
		}
		require.NoError(t, vfs.WriteFileAtomic(vfs.OS, path.Join(old.s.dir, "dledgerImport.json"), []byte(receipt), false))

		g := startGuided(t)
		m := g.broker("")
		m.createTopic("Changed", 2, 6)
		m.mustSend("Deleted", 0, "", "m")
		m.removeTopic("Deleted")
		s := start(t, setup{conf: m.s.conf + "advertiseAddr=" + addr, dir: old.s.dir, namesrv: g.dialer, prepare: m.s.prepare})
		s.eventually(func() bool { return s.cluster.CopyTables() == nil })
		for _, b := range []*testBroker{m, s} {
			require.Nil(t, b.topics.Get("Deleted"))
			require.EqualValues(t, 2, b.topics.Get("Changed").Config.ReadQueueNums)
			require.Equal(t, leader, b.topics.Get("Late") != nil)
			if require.Equal(t, leader, b.groups.Get("late") != nil); leader {
				require.Equal(t, "FIFO", b.topics.Get("Late").Config.Attributes["message.type"])
				require.EqualValues(t, 3, b.groups.Get("late").Config.RetryMaxTimes)
			}
		}
	}
}
