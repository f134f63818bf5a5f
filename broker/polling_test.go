package broker

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// oldMaster makes a broker look like one that writes no state records.
type oldMaster struct {
	refusal  atomic.Int32 // the response code to SKYLARK_FOLLOW_STATE; 0 lets the broker serve it
	refused  atomic.Int32 // counts those responses
	java     bool         // the runtime information has none of Skylark's keys
	noBroker bool         // it has no broker's settings, like a controller
}

func (o *oldMaster) setup(conf string) setup {
	var b *Broker
	admit := func(r *rpc.Request, _ *reqtable.Row) bool {
		switch code := int(o.refusal.Load()); {
		case r.Cmd.Code == codec.ReqFollowState && code != 0:
			o.refused.Add(1)
			r.ReplyError(code, "denied")
		case r.Cmd.Code == codec.ReqListArchive && code != 0, r.Cmd.Code == codec.ReqGetBrokerConfig && o.noBroker:
			r.ReplyError(code, "denied")
		case r.Cmd.Code == codec.ReqGetBrokerRuntimeInfo && o.java:
			all := b.manage.RuntimeInfo()
			data, _ := body.Encode(&body.KVTable{Table: map[string]string{"commitLogMinOffset": all["commitLogMinOffset"],
				"commitLogMaxOffset": all["commitLogMaxOffset"]}})
			r.ReplyBody(data)
		default:
			return true
		}
		return false
	}
	return setup{conf: conf, hooks: hooks{interceptors: []reqtable.Interceptor{{Admit: admit}}},
		prepare: func(built *Broker) { b, built.o.ListenHA = built, "127.0.0.1:0" }}
}

// Java's access control answers an unknown request before the broker can say that it is not supported.
func TestSlavePollsOnlyAMasterWithoutStateRecords(t *testing.T) {
	f := func(name string, java bool, refusal int, polls bool) {
		t.Run(name, func(t *testing.T) {
			old := &oldMaster{java: java}
			old.refusal.Store(int32(refusal))
			m := start(t, old.setup(""))
			m.createGroup("g", func(*body.SubscriptionGroupConfig) {})
			s := startSlaveOf(t, m, "")
			err := s.cluster.CopyTables()
			require.NotZero(t, old.refused.Load())
			require.Equal(t, polls, err == nil, "%v", err)
			require.Equal(t, polls, s.state.Polling())
			require.Equal(t, polls, s.groups.Get("g") != nil)
		})
	}
	f("an earlier release", false, codec.RespRequestCodeNotSupported, true)
	f("Java denies", true, codec.RespNoPermission, true)
	f("Java's check fails", true, codec.RespSystemError, true)
	f("Skylark denies", false, codec.RespNoPermission, false)
	f("Skylark fails", false, codec.RespSystemError, false)
}

// Any server can inherit the address of a master that is gone, as pods do.
func TestSlaveKeepsItsStateWhenAnotherServerHasTheMastersAddress(t *testing.T) {
	f := func(name, conf string, other *oldMaster) {
		t.Run(name, func(t *testing.T) {
			p := startClassicPair(t, "", "")
			p.master.createGroup("g", nil)
			p.awaitState()
			other.refusal.Store(codec.RespRequestCodeNotSupported)
			stranger := start(t, other.setup(conf))
			p.failOver()
			p.slave.cluster.MasterFound(stranger.Addr().String(), p.master.HAAddr().String())
			err := p.slave.cluster.CopyTables()
			require.NotZero(t, other.refused.Load())
			require.True(t, p.slave.state.HasImage())
			require.NotNil(t, p.slave.groups.Get("g"))
			require.Error(t, err)
		})
	}
	f("no broker", "", &oldMaster{noBroker: true})
	f("another broker group", "brokerName=other\n", &oldMaster{})
	f("another cluster", "brokerClusterName=other\n", &oldMaster{java: true})
}

// A slave that polls ignores state records. It must not confirm any that its new master writes meanwhile.
func TestPollingSlaveAsksANewMasterBeforeItConnects(t *testing.T) {
	t.Parallel()
	g := startGuided(t)
	replica := func(o *oldMaster) *testBroker {
		s := o.setup("enableControllerMode=true\ncontrollerAddr=" + onlyController + "\n")
		s.namesrv = g.dialer
		b := start(t, s)
		b.eventually(func() bool { return !b.self.Isolated.Load() })
		return b
	}
	var first, second oldMaster
	first.refusal.Store(codec.RespRequestCodeNotSupported)
	second.refusal.Store(codec.RespSystemBusy)
	old, next, s := replica(&first), replica(&second), g.broker("")
	g.inSync(old, 3)
	require.True(t, s.state.Polling())

	_, err := g.handOver(2)
	require.NoError(t, err)
	s.eventually(func() bool {
		return strings.Contains(s.log.String(), "not known yet whether the new master writes state records") ||
			s.cluster.Linked() && s.cluster.HAInfo().HAClientRuntimeInfo.MasterAddr == next.HAAddr().String()
	})
	require.False(t, s.cluster.Linked())

	second.refusal.Store(0)
	g.inSync(next, 3)
	require.False(t, s.state.Polling())
	next.createGroup("g", func(*body.SubscriptionGroupConfig) {})
	s.eventually(func() bool { return s.groups.Get("g") != nil })
}
