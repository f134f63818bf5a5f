package replication_test

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/signature"
)

func TestReplicationWithAccessControl(t *testing.T) {
	inBothModes(t, ACLConf+eagerScrubber, func(t *testing.T, p *ReplicaPair) {
		p.SendNumbered()
		p.Master.DamageLog(500, 1)()
		p.Slave.DamageLog(1700, 1)()
		p.Master.AddUser("kept", "Topic:* Get")
		p.Master.AddUser("gone", "Topic:* Get")
		p.Slave.AwaitUser("gone", true)
		Permitted(t, p.Slave.PutUser(codec.ReqAuthCreateUser, "kept", body.UserInfo{Password: "hush-kept"}))
		p.Master.MustCall(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "gone"}, nil)
		p.Master.CreateTopic("Pushed", 1, 6)
		p.Slave.AwaitUser("gone", false)
		p.Slave.Eventually(func() bool { return p.Slave.Topics.Get("Pushed") != nil })
		survivor := p.Slave
		require.Equal(t, codec.RespNoPermission, survivor.Cluster.ServeMaster(survivor.Conn,
			codec.NewRequest(codec.ReqReadCommitLog)).Code, "that connection does not lead to the master")
		p.FailOver()
		h := &codec.TopicRequestHeader{Topic: "Pushed"}
		Permitted(t, survivor.As("kept").Call(codec.ReqGetTopicConfig, h, nil))
		Forbidden(t, survivor.As("gone").Call(codec.ReqGetTopicConfig, h, nil))
	})
}

// A proxy asks the next replica group for a user that this one has never had, but not for one that it has deleted.
func TestSuccessorTellsDeletedUsersFromUnknownOnes(t *testing.T) {
	inBothModes(t, ACLConf, func(t *testing.T, p *ReplicaPair) {
		p.Master.AddUser("gone", "Topic:* Get")
		p.Master.MustCall(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "gone"}, nil)
		p.Master.AddUser("last", "Topic:* Get")
		survivor := p.Slave
		survivor.AwaitUser("last", true)
		p.FailOver()
		for name, want := range map[string]string{"gone": "", "unknown": "true"} {
			resp := survivor.MustCall(codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: name}, nil)
			require.Equal(t, want, resp.Get(protocol.UneditedField), name)
		}
	})
}

func TestEmptyMasterGetsItsTablesFromItsSlave(t *testing.T) {
	p := StartClassicPair(t, "", ACLConf)
	p.Master.CreateTopic("T", 1, 6)
	p.Master.CreateGroup("g", nil)
	p.Master.AddUser("u", "Topic:T Pub")
	p.Slave.AwaitUser("u", true)
	p.Master.Stop()
	p.Master = StartReplica(t, ACLConf)
	p.Slave.Cluster.MasterFound(p.Master.Addr().String(), p.Master.HAAddr().String())
	p.Master.AwaitUser("u", true)
	p.Master.Eventually(func() bool { return p.Master.Topics.Get("T") != nil && p.Master.Groups.Get("g") != nil })
	require.Zero(t, p.Master.Store().MaxPhyOffset(), "the slave must be able to tell that it has the only copy of the log")
}

// farSink is a connection from an address that no broker has.
type farSink struct{ *Sink }

func (farSink) RemoteAddr() netip.AddrPort { return netip.MustParseAddrPort("127.0.0.9:1") }

func TestForwardedRequestsKeepTheirCaller(t *testing.T) {
	g := StartGuided(t)
	a, b := g.Broker(ACLConf), g.Broker(ACLConf)
	a.CreateTopic("T", 1, 6)
	u := a.AddUser("u", "Topic:T Pub,Sub 127.0.0.1", "Group:g Sub")
	a.AddUser("far", "Topic:T Pub 127.0.0.9")
	secret := LogOffset(t, a.MustSend("Secret", 0, "", "m"))
	g.InSync(a, 2)
	a.MustCall(codec.ReqHandover, &codec.HandoverRequestHeader{To: -1, WaitMillis: 10_000}, nil)
	a.Eventually(func() bool { return a.Self.IsSlave() && !b.Self.IsSlave() })

	u.MustSend("T", 0, "", "m")
	far := NewLoop(t, a, signature.NewKey("hush-far").Sign(SendRequest("T", 0, "", []byte("m")), "far"))
	a.Server.OnFrames(farSink{far.Conn}, far.Frames, &far.Out)
	b.WaitQueue("T", 0, 2)
	Forbidden(t, u.Call(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: secret, Group: "g"}, nil))
	poll := u.Begin(PullRequest("g", "T", 0, 2, time.Hour))
	b.Eventually(func() bool { return b.Parked() == 1 })
	b.MustCall(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "u"}, nil)
	Forbidden(t, Await(t, poll))
}

// The slave of a Java master gets its users from mqadmin. When it is master, it must pass them on.
func TestUsersWrittenToASlaveSpreadAfterPromotion(t *testing.T) {
	first := StartReplica(t, SlaveConf+ACLConf)
	first.AddUser("u", "Topic:T Pub")
	first.Stop()
	promoted := first.Setup
	promoted.Conf = ACLConf
	StartSlaveOf(t, Start(t, promoted), ACLConf).AwaitUser("u", true)
}

// An orderly consumer of Apache's Go client gives a message up at the broker that stored it, and has no other way.
func TestFormerMasterPassesOnTheGoClientsSendBack(t *testing.T) {
	g, conf := StartGuided(t), ACLConf+"handoverForwardMillis=0\n"
	a, b := g.Broker(conf), g.Broker(conf)
	a.CreateTopic("T", 1, 6)
	u := a.AddUser("u", "Topic:T Sub", "Group:g Sub")
	secret, failed := LogOffset(t, a.MustSend("Secret", 0, "", "s")), LogOffset(t, a.MustSend("T", 0, "", "m"))
	g.InSync(a, 2)
	a.MustCall(codec.ReqHandover, &codec.HandoverRequestHeader{To: -1, WaitMillis: 10_000}, nil)
	a.Eventually(func() bool { return !b.Self.IsSlave() && a.Cluster.Linked() && !a.Cluster.Gate().On() })

	giveUp := func(at codec.PhyOffset, version int) *codec.Command {
		req := Request(codec.ReqConsumerSendMsgBack,
			&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "g", DelayLevel: -1}, nil)
		req.Language, req.Version = codec.LanguageGo, version
		return Await(t, u.Begin(req))
	}
	const apache, readsRefusals = 317, 318
	Forbidden(t, giveUp(secret, readsRefusals))
	Permitted(t, giveUp(failed, readsRefusals))
	Permitted(t, giveUp(failed, apache))
	b.RequireQueue(codec.DLQTopic("g"), 0, "m", "m")
}

// The slave may be elected at any moment, and then needs its workers for sends.
func TestSendBacksThatWaitForTheMasterHoldNoSendWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startVirtualQuorum(t, "sendMessageThreadPoolNums=1\n")
		master, slave := q.replicas[0], q.replicas[1]
		master.CreateTopic("T", 1, 6)
		var failed []codec.PhyOffset
		for _, text := range []string{"a", "b"} {
			failed = append(failed, LogOffset(t, master.MustSend("T", 0, "", text)))
		}
		master.Cluster.Gate().Hold()
		var answers []<-chan *codec.Command
		for _, at := range failed {
			req := Request(codec.ReqConsumerSendMsgBack,
				&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "g", DelayLevel: -1}, nil)
			req.Language, req.Version = codec.LanguageGo, 318
			answers = append(answers, slave.Begin(req))
			Elapse(50 * time.Millisecond)
		}
		var info body.KVTable
		slave.MustCall(codec.ReqGetBrokerRuntimeInfo, nil, &info)
		require.Equal(t, "0", info.Table["sendThreadPoolQueueSize"])
		require.Empty(t, answers[0])
		master.Cluster.Gate().Release()
		for _, answer := range answers {
			Permitted(t, Await(t, answer))
		}
		require.ElementsMatch(t, []string{"a", "b"}, Bodies(t, master.Do(PullRequest("g", codec.DLQTopic("g"), 0, 0, 0))))
	})
}
