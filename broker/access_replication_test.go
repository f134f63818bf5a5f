package broker

import (
	"net/netip"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/signature"

	"github.com/stretchr/testify/require"
)

func (b *testBroker) awaitUser(name string, exists bool) {
	b.eventually(func() bool { return (len(b.access.ACLs("User:"+name, "")) > 0) == exists })
}

func TestReplicationWithAccessControl(t *testing.T) {
	inBothModes(t, aclConf+eagerScrubber, func(t *testing.T, p *replicaPair) {
		p.sendNumbered()
		p.master.damageLog(500, 1)()
		p.slave.damageLog(1700, 1)()
		p.master.addUser("kept", "Topic:* Get")
		p.master.addUser("gone", "Topic:* Get")
		p.slave.awaitUser("gone", true)
		permitted(t, p.slave.putUser(codec.ReqAuthCreateUser, "kept", body.UserInfo{Password: "hush-kept"}))
		p.master.mustCall(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "gone"}, nil)
		p.master.createTopic("Pushed", 1, 6)
		p.slave.awaitUser("gone", false)
		p.slave.eventually(func() bool { return p.slave.topics.Get("Pushed") != nil })
		survivor := p.slave
		require.Equal(t, codec.RespNoPermission, survivor.cluster.ServeMaster(survivor.Conn,
			codec.NewRequest(codec.ReqReadCommitLog)).Code, "that connection does not lead to the master")
		p.failOver()
		h := &codec.TopicRequestHeader{Topic: "Pushed"}
		permitted(t, survivor.as("kept").call(codec.ReqGetTopicConfig, h, nil))
		forbidden(t, survivor.as("gone").call(codec.ReqGetTopicConfig, h, nil))
	})
}

func TestEmptyMasterGetsItsTablesFromItsSlave(t *testing.T) {
	p := startClassicPair(t, "", aclConf)
	p.master.createTopic("T", 1, 6)
	p.master.createGroup("g", func(*body.SubscriptionGroupConfig) {})
	p.master.addUser("u", "Topic:T Pub")
	p.slave.awaitUser("u", true)
	p.master.stop()
	p.master = startReplica(t, aclConf)
	p.slave.cluster.MasterFound(p.master.Addr().String(), p.master.HAAddr().String())
	p.master.awaitUser("u", true)
	p.master.eventually(func() bool { return p.master.topics.Get("T") != nil && p.master.groups.Get("g") != nil })
	require.Zero(t, p.master.store.MaxPhyOffset(), "the slave must be able to tell that it has the only copy of the log")
}

// farSink is a connection from an address that no broker has.
type farSink struct{ *sink }

func (farSink) RemoteAddr() netip.AddrPort { return netip.MustParseAddrPort("127.0.0.9:1") }

func TestForwardedRequestsKeepTheirCaller(t *testing.T) {
	g := startGuided(t)
	a, b := g.broker(aclConf), g.broker(aclConf)
	a.createTopic("T", 1, 6)
	u := a.addUser("u", "Topic:T Pub,Sub 127.0.0.1", "Group:g Sub")
	a.addUser("far", "Topic:T Pub 127.0.0.9")
	secret := logOffset(t, a.mustSend("Secret", 0, "", "m"))
	g.inSync(a, 2)
	a.mustCall(codec.ReqHandover, &codec.HandoverRequestHeader{To: -1, WaitMillis: 10_000}, nil)
	a.eventually(func() bool { return a.self.IsSlave() && !b.self.IsSlave() })

	u.mustSend("T", 0, "", "m")
	far := newLoop(t, a, signature.NewKey("hush-far").Sign(sendRequest("T", 0, "", []byte("m")), "far"))
	a.server.OnFrames(farSink{far.conn}, far.frames, &far.out)
	b.waitQueue("T", 0, 2)
	forbidden(t, u.call(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: secret, Group: "g"}, nil))
	poll := u.begin(pullRequest("g", "T", 0, 2, time.Hour))
	b.eventually(func() bool { return b.Parked() == 1 })
	b.mustCall(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "u"}, nil)
	forbidden(t, await(t, poll))
}

// The slave of a Java master gets its users from mqadmin. When it is master, it must pass them on.
func TestUsersWrittenToASlaveSpreadAfterPromotion(t *testing.T) {
	first := startReplica(t, slaveConf+aclConf)
	first.addUser("u", "Topic:T Pub")
	first.stop()
	promoted := first.s
	promoted.conf = aclConf
	startSlaveOf(t, start(t, promoted), aclConf).awaitUser("u", true)
}
