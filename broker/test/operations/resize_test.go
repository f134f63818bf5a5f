package operations_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor"
	"skylark/reactor/mem"
)

const fleetNamesrv = "127.0.0.1:1002"

// fleet is a cluster with its operator.
type fleet struct {
	*testing.T
	target ops.Target
	last   *ops.Session
	a, b   *Instance
	setup  Setup // that of broker-a
}

func startNameServer(t *testing.T, network *mem.Network, dial client.Dialer, addr string) {
	ns, err := namesrv.New(namesrv.Options{Config: config.NewNamesrvSet(), FS: vfs.NewMem(), Listen: []string{addr},
		Log: slog.New(slog.DiscardHandler), Dialer: dial,
		NewEngine: func(o reactor.Options) reactor.Engine { return mem.NewOn(network, o) }})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
}

func newFleet(t *testing.T, network *mem.Network, dial client.Dialer) *fleet {
	startNameServer(t, network, dial, fleetNamesrv)
	c := ops.NewClient(dial, time.Minute)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return &fleet{T: t, target: ops.Target{Client: c, NameServers: []string{fleetNamesrv}, User: Credentials("root")}}
}

const fleetConf = ACLConf + "namesrvAddr=" + fleetNamesrv + "\nrecallMessageEnable=true\nmappedFileSizeTimerLog=65536\n" +
	"serverChannelMaxIdleTimeSeconds=1000000\n"

// twoBrokers runs in virtual time, with the topic T and the group g at broker-a.
func twoBrokers(t *testing.T, conf string, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		network := mem.NewNetwork()
		dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
		f := newFleet(t, network, dial)
		s := Setup{Virtual: true, Network: network, FS: vfs.NewMem(), Namesrv: dial, Conf: fleetConf + conf}
		f.setup, f.a = s, Start(t, s)
		synctest.Wait() // broker-b finds broker-a listed, and so has no question left for it
		s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-b\n"
		f.b = Start(t, s)
		f.a.CreateTopic("T", 1, 6)
		f.a.CreateGroup("g", nil)
		Elapse(time.Second)
		test(f)
	})
}

// plan takes the name of an operation, and its parameters as name=value.
func (f *fleet) plan(name, params string) (*ops.Plan, error) {
	all := ops.Catalog()
	op := all[slices.IndexFunc(all, func(op ops.Operation) bool { return op.Name == name })]
	args := op.NewArgs()
	for field := range strings.FieldsSeq(params) {
		key, value, _ := strings.Cut(field, "=")
		list := ops.Params(args)
		require.NoError(f, list[slices.IndexFunc(list, func(p ops.Param) bool { return p.Name == key })].Set(value))
	}
	f.last = ops.NewSession(f.target)
	result, err := op.Run(f.Context(), f.last, args)
	p, _ := result.(*ops.Plan)
	return p, err
}

func (f *fleet) must(name, params string) *ops.Plan {
	f.Helper()
	p, err := f.plan(name, params)
	require.NoError(f, err)
	require.NoError(f, p.Run(f.Context(), nil))
	return p
}

func (f *fleet) fails(name, params string, reasons ...string) {
	f.Helper()
	p, err := f.plan(name, params)
	if err == nil {
		err = p.Run(f.Context(), nil)
	}
	for _, reason := range reasons {
		require.ErrorContains(f, err, reason)
	}
}

func (f *fleet) warnings() string {
	list, _ := f.last.Warnings()
	return strings.Join(list, "\n")
}

// writers are the brokers to which the route of T leads producers.
func (f *fleet) writers() (names []string) {
	route, err := client.NewNameServers(f.target.Client, f.target.NameServers).Route(f.Context(), "T")
	require.NoError(f, err)
	for _, q := range client.WriteQueues(route) {
		names = append(names, q.BrokerName)
	}
	return names
}

func TestJoinWarnsOfOtherLimitsAndRetention(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.UpdateConfig("userMaxSendRate=100\nfileReservedTime=720\n"))
		f.must("broker join", "name=broker-b grace=0s")
		require.Regexp(f, "^fileReservedTime is 720 on broker-a .*\nuserMaxSendRate is 100 on broker-a and 0 on broker-b.*$",
			f.warnings())
	})
}

func TestJoin(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.AddUser("shop", "Topic:T Pub")
		f.a.AddUser("viewer", "Cluster:* Get,List", "Topic:* Get,List", "Group:* Get,List")
		f.target.Broker = "broker-a"
		f.must("user update", "user=shop attributes=max.send.rate=50")
		f.must("topic update", "topic=T attributes=max.send.rate=70")
		f.must("group update", "group=g maxRetries=3")
		f.must("group create", "group=orderly ordered=true")
		for _, topic := range []string{"Fifo type=FIFO", "Flag order=true", "Read", "Locked"} {
			f.must("topic create", "topic="+topic)
		}
		f.fails("broker join", "name=broker-b", "select no broker")
		f.target.Broker = ""
		f.a.Commit("g", "T", 0, 0)
		f.a.Commit("orderly", "Read", 0, 0)
		f.a.Commit("g", "Locked", 0, 0)
		Permitted(f, f.a.CallJSON(codec.ReqLockBatchMQ, nil, &body.LockBatchRequestBody{ConsumerGroup: "g", ClientID: "c",
			MQSet: []body.MessageQueue{{Topic: "Locked", BrokerName: "broker-a"}}}))
		f.a.MustCall(codec.ReqUpdateAndGetGroupForbidden,
			&codec.UpdateGroupForbiddenRequestHeader{Group: "g", Topic: "Flag", Readable: new(false)}, nil)
		Permitted(f, f.a.CallJSON(codec.ReqSetMessageRequestMode, nil,
			&body.SetMessageRequestModeRequestBody{ConsumerGroup: "g", Topic: "T", Mode: body.ModePop}))
		f.fails("broker join", "name=broker-c", "did you mean")
		f.b.AddUser("viewer", "Cluster:* Get,List", "Topic:* Get,List", "Group:* Get,List")
		f.target.User = Credentials("viewer")
		f.fails("broker join", "name=broker-b", "super user")
		f.target.User = Credentials("root")

		p, err := f.plan("broker join", "name=broker-b skipOrdered=true")
		require.NoError(f, err)
		require.False(f, p.Destructive)
		require.Equal(f, 4, strings.Count(f.warnings(), "is left out"), f.warnings())
		require.NotContains(f, fmt.Sprint(p.Steps), "hush")
		require.Nil(f, f.b.Topics.Get("T"))
		ctx, interrupt := context.WithCancel(f.Context())
		defer interrupt()
		p.Waiting = func(string) { interrupt() }
		require.ErrorIs(f, p.Run(ctx, nil), context.Canceled)
		require.Equal(f, []string{"broker-a"}, f.writers())
		f.b = f.b.Kill()
		Elapse(time.Second)

		require.True(f, f.must("broker join", "name=broker-b").Destructive)
		require.Len(f, f.writers(), 2)
		at, known := f.b.Offsets.Query("g", "T", 0)
		require.True(f, known && at == 0)
		for _, topic := range []string{"T", "Fifo", "Flag"} {
			require.Equal(f, f.a.Topics.Get(topic).Config, f.b.Topics.Get(topic).Config)
		}
		require.EqualValues(f, 3, f.b.Groups.Get("g").Config.RetryMaxTimes)
		for _, code := range []int{codec.ReqAuthListUser, codec.ReqAuthListACL, codec.ReqGetAllMessageRequestMode} {
			require.Equal(f, string(f.a.MustCall(code, nil, nil).Body), string(f.b.MustCall(code, nil, nil).Body))
		}
		require.Contains(f, string(f.b.MustCall(codec.ReqGetAllSubscriptionGroupConfig, nil, nil).Body), `"Flag"`)
		f.b.As("shop").MustSend("T", 0, "", "x")
		Forbidden(f, f.b.As("shop").Send("Read", 0, "", []byte("x")))
		require.Empty(f, f.must("broker join", "name=broker-b").Steps)

		p, err = f.plan("broker retire", "name=broker-a")
		require.NoError(f, err)
		require.True(f, p.Destructive)
		require.Contains(f, f.warnings(), "Fifo is ordered")
		f.target.User = Credentials("viewer")
		f.fails("broker retire", "name=broker-a", "NO_PERMISSION")
	})
}

func TestJoinCopiesBansOfATopicThatExists(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("T", 1, 6)
		f.a.MustCall(codec.ReqUpdateAndGetGroupForbidden,
			&codec.UpdateGroupForbiddenRequestHeader{Group: "g", Topic: "T", Readable: new(false)}, nil)
		f.must("broker join", "name=broker-b")
		require.Contains(f, string(f.b.MustCall(codec.ReqGetAllSubscriptionGroupConfig, nil, nil).Body), `"T"`)
		require.Empty(f, f.must("broker join", "name=broker-b").Steps)
	})
}

func TestResizeLeavesMirroredAndStaticTopics(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation("T"))
		h := ops.TopicHeader("S", nil)
		Permitted(t, target.Call(codec.ReqUpdateAndCreateStaticTopic, &h, []byte(`{"topic":"S","scope":"__global__",
			"totalQueues":1,"bname":"broker-a","epoch":1,"hostedQueues":{"0":[{"bname":"broker-a","endOffset":-1}]}}`)))
		s := target.Setup
		s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-b\n"
		f := &fleet{T: t, b: Start(t, s),
			target: ops.Target{Client: ops.NewClient(s.Namesrv, time.Minute), NameServers: []string{target.Namesrv}}}
		defer f.target.Client.Close()
		Elapse(time.Second)
		f.must("broker join", "name=broker-b")
		require.Regexp(t, "S is left out: it is static.*\n.*T is left out: the mirror m", f.warnings())
		require.True(t, f.b.Topics.Get("S") == nil && f.b.Topics.Get("T") == nil)
		f.fails("broker retire", "name=broker-a", "mirror m")
		target.Tell(insight.DeleteMirror)
		f.fails("broker retire", "name=broker-a", "static topic S")
	})
}

func TestRetirePassesWaitingMessages(t *testing.T) {
	conf := "timerRollWindowSlot=20\nduplicateSuppressionEnable=true\nduplicateWindowMillis=5000\nmaxMessageSize=20000\n"
	twoBrokers(t, conf, func(f *fleet) {
		f.fails("broker retire", "name=broker-a", "no other broker would serve T")
		f.must("broker join", "name=broker-b grace=0s")
		f.must("topic update", "topic=T brokers=broker-b attributes=max.send.rate=10")
		const delay, level = 3 * time.Minute, "DELAY\x017\x02"
		due := map[string]int64{}
		send := func(props, text string) {
			f.a.MustSend("T", 0, props+"KEYS\x01k\x02", text)
			due[text] = time.Now().Add(delay).UnixMilli()
		}
		for i := range 70 {
			send(TimedProps(fmt.Sprint("t", i), delay), fmt.Sprint("t", i))
			send(fmt.Sprintf("UNIQ_KEY\x01d%d\x02%s", i, level), fmt.Sprint("d", i))
		}
		send("UNIQ_KEY\x01x\x02TIMER_DELAY_SEC\x01180\x02", "x "+strings.Repeat("x", 19998))
		Permitted(f, f.a.RecallFromT(RecallOf(f.T, f.a.MustSend("T", 0, TimedProps("early", delay), "early"))))
		late := RecallOf(f.T, f.a.MustSend("T", 0, TimedProps("late", delay), "late"))
		Elapse(15 * time.Second)
		send(TimedProps("t69", delay), "t69 again")

		f.fails("broker retire", "name=broker-a grace=0s wait=3s", "T (delayed", "passed on")
		Elapse(10 * time.Second) // the timers roll
		f.a = f.a.Kill()
		Elapse(time.Second)
		require.Equal(f, []string{"broker-b"}, f.writers())
		require.Contains(f, f.a.Send("T", 0, "", []byte("x")).Remark, "retired")
		require.Empty(f, f.must("broker retire", "name=broker-a wait=1m").Remains)
		timers, err := ops.NewSession(f.target).ListTimers(f.Context(), &ops.PendingArgs{Limit: 1000})
		require.NoError(f, err)
		require.Len(f, timers.Items, len(due)+1)

		f.must("broker retire", "name=broker-a undo=true")
		require.Len(f, f.writers(), 2)
		Permitted(f, f.a.AddUser("shop", "Topic:T Pub").RecallFromT(late))
		f.a.MustSend("T", 0, level, "after the undo")
		f.fails("broker retire", "name=broker-b grace=0s wait=3s", "broker-a has passed messages on itself")
		f.a = f.a.Restart()
		Elapse(delay + 2*time.Second)
		require.Equal(f, []string{"after the undo"}, Texts(f.a.All("T", 0)))
		for _, rec := range f.b.All("T", 0) {
			text := string(rec.Body)
			require.InDelta(f, due[text]+500, rec.StoreTimestamp, 500, "%.20s", text)
			require.Contains(f, string(rec.Properties), "UNIQ_KEY\x01"+strings.Fields(text)[0]+"\x02")
			require.Contains(f, string(rec.Properties), "KEYS\x01k\x02")
			delete(due, text)
		}
		require.Empty(f, due)
	})
}

func TestRetireWaitsAndNamesWhatIsLeft(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("T", 1, 6)
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateTopic("Unread", 1, 6)
		f.a.CreateGroup("away", nil)
		f.must("broker join", "name=broker-b grace=0s")
		f.a.Commit("away", "T", 0, 0)
		f.a.Commit("g", "T", 0, 0)
		f.a.MustSend("Unread", 0, "", "x")
		f.fails("broker retire", "name=broker-a wait=32s", "refreshing their routes")
		first := LogOffset(f.T, f.a.MustSend("T", 0, "", "with an old route"))
		f.a.MustSend("T", 0, TimedProps("soon", 10*time.Second), "soon")
		half := f.a.SendHalf("T", "p", "committed", codec.PropTimerDelaySec, "60")
		const retire = "name=broker-a grace=33s wait=1s "
		f.fails("broker retire", retire, "sends to T still come")
		f.fails("broker retire", retire+"force=true", "away (unread, group offline: 1)", "open transactions: 1", "T (delayed: 1)")
		f.a.MustEnd(half, codec.SysFlagTransactionCommit)
		Elapse(10 * time.Second)
		open := f.a.PopN("T", 2, time.Minute)
		f.a.MustAck(open[0])
		f.fails("broker retire", retire+"abandon=away", "not finished: g (unread, group offline: 1)")
		f.a.MustAck(open[1])
		Permitted(f, f.a.SendBack("g", first, 2, nil))
		f.fails("broker retire", retire+"abandon=away", "not finished: g (retries: 1)")
		Elapse(5 * time.Second)
		f.fails("broker retire", retire+"abandon=away", "g (")
		f.a.Commit("g", codec.RetryTopic("g"), 0, 1)
		Permitted(f, f.a.SendBack("g", first, -1, nil))
		f.fails("broker retire", retire+"abandon=away", "left behind: g (dead letters: 1), Unread (read by no group: 1)")
		f.a.Beat("c", Consumer(f, "away", 1, "Other", "*"))
		f.fails("broker retire", retire+"abandon=g,Unread", "away (unread, not subscribed to T: 2)")
		p := f.must("broker retire", retire+"abandon=away,g,Unread")
		require.Len(f, p.Remains, 3)
		require.Equal(f, "broker-a can be switched off", p.Steps[len(p.Steps)-1].Note)
		f.fails("broker retire", "name=broker-b", "no other broker would serve T, Unread")
		f.fails("broker join", "name=broker-a", "--undo")
		Elapse(time.Minute)
		require.Equal(f, []string{"committed"}, Texts(f.b.All("T", 0)))
	})
}

func TestRetireCountsGroupsOfOtherBrokers(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.must("broker join", "name=broker-b grace=0s")
		f.b.CreateGroup("away", nil)
		f.b.Commit("away", "T", 0, 0)
		f.a.MustSend("T", 0, "", "x")
		f.a.Commit("g", "T", 0, 1)
		f.fails("broker retire", "name=broker-a grace=0s", "left behind: away (unread")
	})
}

func TestJoinGivesNoPoliciesToANamesake(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.AddUser("shop", "Topic:T Pub")
		Permitted(f, f.b.CallJSON(codec.ReqAuthCreateUser, &codec.UserRequestHeader{Username: "shop"},
			&body.UserInfo{Username: "shop", Password: "another one"}))
		f.must("broker join", "name=broker-b grace=0s")
		require.Contains(f, f.warnings(), "user shop stays as it is")
		require.NotContains(f, string(f.b.MustCall(codec.ReqAuthListACL, nil, nil).Body), "shop")
	})
}

func TestRetireKeepsWhatNoBrokerConfirms(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.must("broker join", "name=broker-b grace=0s")
		f.a.MustSend("T", 0, TimedProps("t", time.Minute), "timer")
		f.a.MustSend("T", 0, "DELAY\x015\x02", "level")
		conf := f.b.Setup.Conf
		for setting, reason := range map[string]string{"timerWheelEnable=false": "needs timerWheelEnable=true",
			"timerMaxDelaySec=5": "timerMaxDelaySec", "brokerRole=SYNC_MASTER\ninSyncReplicas=2\ntotalReplicas=2": "broker-b"} {
			f.b.Setup.Conf = conf + setting + "\n"
			f.b = f.b.Restart()
			Elapse(time.Second)
			f.fails("broker retire", "name=broker-a grace=0s wait=2s", "T (delayed: 2)", reason)
		}
		Elapse(time.Minute)
		require.ElementsMatch(f, []string{"timer", "level"}, Texts(f.a.All("T", 0)))
	})
}

func TestQueueOfAnotherBrokerIsNotLocked(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Elapse(time.Minute)
		own, theirs := body.MessageQueue{Topic: "T", BrokerName: "broker-a"}, body.MessageQueue{Topic: "T", BrokerName: "broker-b"}
		answer := f.a.CallJSON(codec.ReqLockBatchMQ, nil,
			&body.LockBatchRequestBody{ConsumerGroup: "g", ClientID: "c", MQSet: []body.MessageQueue{theirs}})
		require.Equal(f, codec.RespServiceNotAvailable, answer.Code)
		require.Equal(f, []body.MessageQueue{own}, f.a.Lock("g", "c", own))
	})
}

func TestRetirePassesNothingToAStrangerAtItsTakersAddress(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.must("broker join", "name=broker-b grace=0s")
		f.a.MustSend("T", 0, TimedProps("t", time.Minute), "timer")
		topics := f.b.Topics.Wrapper().TopicConfigTable
		f.b.Stop()
		s := f.setup
		s.FS, s.Conf = vfs.NewMem(), "brokerName=stranger\nmappedFileSizeTimerLog=65536\n"+ACLConf
		stranger := Start(f.T, s)
		stranger.CreateTopic("T", 1, 6)
		var table body.RegisterBrokerBody
		table.TopicConfigSerializeWrapper.TopicConfigTable = topics
		Permitted(f, f.a.DialTo(fleetNamesrv, client.Options{}).CallJSON(codec.ReqRegisterBroker,
			&codec.RegisterBrokerRequestHeader{BrokerName: "broker-b", BrokerAddr: stranger.AdvertisedAddr(),
				HAServerAddr: stranger.AdvertisedAddr(), ClusterName: "DefaultCluster"}, &table))
		f.fails("broker retire", "name=broker-a grace=0s wait=2s", "T (delayed: 1)", "belongs to another broker")
		Elapse(time.Minute)
		require.Equal(f, []string{"timer"}, Texts(f.a.All("T", 0)))
		require.Empty(f, stranger.All("T", 0))
	})
}

// New messages get the offsets of those that were passed on.
func TestRetiredBrokerReturnsWithAnEmptyLog(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		const level, file = "DELAY\x015\x02", "/data/config/retirement.json"
		f.must("broker join", "name=broker-b grace=0s")
		for range 10 {
			f.a.MustSend("T", 0, level, "old")
		}
		f.must("broker retire", "name=broker-a grace=0s")
		f.must("broker retire", "name=broker-a undo=true")
		kept, err := vfs.ReadFile(f.a.Setup.FS, file)
		require.NoError(f, err)
		f.a.Setup.FS = vfs.NewMem()
		require.NoError(f, f.a.Setup.FS.MkdirAll("/data/config"))
		require.NoError(f, vfs.WriteFileAtomic(f.a.Setup.FS, file, kept, false))
		f.a = f.a.Restart()
		f.a.CreateTopic("T", 1, 6)
		for range 20 {
			f.a.MustSend("T", 0, level, "new")
		}
		Elapse(time.Minute + time.Second)
		require.Equal(f, slices.Repeat([]string{"new"}, 20), Texts(f.a.All("T", 0)))
	})
}

func TestRetireOutlastsAFailover(t *testing.T) { synctest.Test(t, retireThroughAFailover) }

func retireThroughAFailover(t *testing.T) {
	network := mem.NewNetwork()
	dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
	f := newFleet(t, network, dial)
	replicas := StartGuidedOn(t, network, dial).VirtualQuorum(network, fleetConf, 3000)
	f.a = replicas[0]
	slaves := replicas[1:]
	f.b = Start(t, Setup{Conf: fleetConf + "brokerName=broker-b\ntimerMaxDelaySec=4000\n", Virtual: true, Network: network,
		FS: vfs.NewMem(), Namesrv: dial})
	f.a.CreateTopic("T", 1, 6)
	f.b.Registrar.RegisterAll()
	f.must("broker join", "name=broker-b grace=0s")
	var handle string
	for i := range 10 { // broker-b refuses those that wait for two hours
		handle = RecallOf(t, f.a.MustSend("T", 0, TimedProps(fmt.Sprint(i), time.Duration(2-i%2)*time.Hour), "x"))
		f.a.MustSend("T", 0, fmt.Sprintf("DELAY\x01%d\x02", 17+i%2), "x")
	}
	p, err := f.plan("broker retire", "name=broker-a grace=0s wait=1m")
	require.NoError(t, err)
	killed := false
	p.Waiting = func(reason string) {
		if !killed && strings.Contains(reason, "T (delayed: 10); 10 passed on") {
			killed = true
			f.a.HangUpAndStop()
			Permitted(t, f.b.UpdateConfig("timerMaxDelaySec=9000"))
		}
	}
	require.NoError(t, p.Run(t.Context(), nil))
	require.True(t, killed)
	f.b.WaitQueue(codec.TimerTopic, 0, 20)
	require.Len(t, f.b.All(codec.TimerTopic, 0), 20)
	master := slaves[slices.IndexFunc(slaves, func(b *Instance) bool { return !b.Self.IsSlave() })].Dial()
	require.Contains(t, master.Send("T", 0, "", []byte("x")).Remark, "retired")
	require.Equal(t, []string{"broker-b"}, f.writers())
	Permitted(t, master.RecallFromT(handle))
	f.b.WaitQueue(codec.TimerTopic, 0, 21)
	f.b.HangUpAndStop()
	require.Contains(t, master.RecallFromT(handle).Remark, "may have moved to broker-b")
}

func TestRetiredBrokerRefusesGRPCSends(t *testing.T) {
	b := StartGRPC(t, "")
	c := b.SDK(grpcclient.Options{Group: "g"})
	b.MustCall(codec.ReqChangeRetirement, &insight.RetireHeader{Phase: string(insight.Leaving)}, nil)
	c.Send("taken", nil)
	require.Equal(t, "T", b.Retire.Status().LastTopic)
	b.MustCall(codec.ReqChangeRetirement, &insight.RetireHeader{Phase: string(insight.Closed)}, nil)
	require.ErrorContains(t, ErrorOf(c.TrySend("refused", nil)), "retired")
	require.Len(t, c.Receive(1, nil), 1)
}

// A producer with the old route may have added a message just before the removal.
func TestRemovedQueuesComeBackIfTheMasterFailsBeforeTheLastCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := mem.NewNetwork()
		dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
		f := newFleet(t, network, dial)
		replicas := StartGuidedOn(t, network, dial).VirtualQuorum(network, fleetConf, 3000)
		f.a = replicas[0]
		f.a.CreateTopic("T", 2, 6)
		Elapse(time.Minute)
		p, err := f.plan("topic update", "topic=T queues=1")
		require.NoError(t, err)
		done, slaves := make(chan error), replicas[1:]
		go func() { done <- p.Run(t.Context(), nil) }()
		Elapse(250 * time.Millisecond)
		require.EqualValues(t, 1, f.a.Topics.Get("T").Config.ReadQueueNums)
		f.a.HangUpAndStop()
		require.ErrorContains(t, <-done, "unreachable")
		Elapse(time.Minute)
		master := slaves[slices.IndexFunc(slaves, func(b *Instance) bool { return !b.Self.IsSlave() })]
		require.EqualValues(t, 2, master.Topics.Get("T").Config.ReadQueueNums)
		f.must("topic update", "topic=T queues=1")
		require.EqualValues(t, 1, master.Topics.Get("T").Config.ReadQueueNums)
	})
}
