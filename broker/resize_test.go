package broker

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
	a, b   *testBroker
}

func newFleet(t *testing.T, network *mem.Network, dial client.Dialer) *fleet {
	ns, err := namesrv.New(namesrv.Options{Config: config.NewNamesrvSet(), FS: vfs.NewMem(), Listen: []string{fleetNamesrv},
		Log: slog.New(slog.DiscardHandler), Dialer: dial,
		NewEngine: func(o reactor.Options) reactor.Engine { return mem.NewOn(network, o) }})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	c := ops.NewClient(dial, time.Minute)
	t.Cleanup(func() {
		require.NoError(t, c.Close())
		require.NoError(t, ns.Close(context.Background()))
	})
	return &fleet{T: t, target: ops.Target{Client: c, NameServers: []string{fleetNamesrv}, User: credentials("root")}}
}

const fleetConf = aclConf + "namesrvAddr=" + fleetNamesrv + "\nrecallMessageEnable=true\nmappedFileSizeTimerLog=65536\n" +
	"serverChannelMaxIdleTimeSeconds=1000000\n"

// twoBrokers runs in virtual time, with the topic T and the group g at broker-a.
func twoBrokers(t *testing.T, conf string, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		network := mem.NewNetwork()
		dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
		f := newFleet(t, network, dial)
		s := setup{virtual: true, network: network, fs: vfs.NewMem(), namesrv: dial, conf: fleetConf + conf}
		f.a = start(t, s)
		s.fs, s.conf = vfs.NewMem(), s.conf+"brokerName=broker-b\n"
		f.b = start(t, s)
		f.a.createTopic("T", 1, 6)
		f.a.createGroup("g", nil)
		elapse(time.Second)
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

func (p *peer) recallFromT(handle string) *codec.Command {
	return p.call(codec.ReqRecallMessage, &codec.RecallMessageRequestHeader{Topic: "T", RecallHandle: handle}, nil)
}

func TestJoinWarnsOfOtherLimitsAndRetention(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		permitted(f, f.a.call(codec.ReqUpdateBrokerConfig, nil, []byte("userMaxSendRate=100\nfileReservedTime=720\n")))
		f.must("broker join", "name=broker-b grace=0s")
		require.Regexp(f, "^fileReservedTime is 720 on broker-a .*\nuserMaxSendRate is 100 on broker-a and 0 on broker-b.*$",
			f.warnings())
	})
}

func TestJoin(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.addUser("shop", "Topic:T Pub")
		f.a.addUser("viewer", "Cluster:* Get,List", "Topic:* Get,List", "Group:* Get,List")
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
		f.a.commit("g", "T", 0, 0)
		f.a.commit("orderly", "Read", 0, 0)
		f.a.commit("g", "Locked", 0, 0)
		permitted(f, f.a.callJSON(codec.ReqLockBatchMQ, nil, &body.LockBatchRequestBody{ConsumerGroup: "g", ClientID: "c",
			MQSet: []body.MessageQueue{{Topic: "Locked", BrokerName: "broker-a"}}}))
		f.a.mustCall(codec.ReqUpdateAndGetGroupForbidden,
			&codec.UpdateGroupForbiddenRequestHeader{Group: "g", Topic: "Flag", Readable: new(false)}, nil)
		permitted(f, f.a.callJSON(codec.ReqSetMessageRequestMode, nil,
			&body.SetMessageRequestModeRequestBody{ConsumerGroup: "g", Topic: "T", Mode: body.ModePop}))
		f.fails("broker join", "name=broker-c", "did you mean")
		f.b.addUser("viewer", "Cluster:* Get,List", "Topic:* Get,List", "Group:* Get,List")
		f.target.User = credentials("viewer")
		f.fails("broker join", "name=broker-b", "super user")
		f.target.User = credentials("root")

		p, err := f.plan("broker join", "name=broker-b skipOrdered=true")
		require.NoError(f, err)
		require.False(f, p.Destructive)
		require.Equal(f, 4, strings.Count(f.warnings(), "is left out"), f.warnings())
		require.NotContains(f, fmt.Sprint(p.Steps), "hush")
		require.Nil(f, f.b.topics.Get("T"))
		ctx, interrupt := context.WithCancel(f.Context())
		defer interrupt()
		p.Waiting = func(string) { interrupt() }
		require.ErrorIs(f, p.Run(ctx, nil), context.Canceled)
		require.Equal(f, []string{"broker-a"}, f.writers())
		f.b = f.b.kill()
		elapse(time.Second)

		require.True(f, f.must("broker join", "name=broker-b").Destructive)
		require.Len(f, f.writers(), 2)
		at, known := f.b.offsets.Query("g", "T", 0)
		require.True(f, known && at == 0)
		for _, topic := range []string{"T", "Fifo", "Flag"} {
			require.Equal(f, f.a.topics.Get(topic).Config, f.b.topics.Get(topic).Config)
		}
		require.EqualValues(f, 3, f.b.groups.Get("g").Config.RetryMaxTimes)
		for _, code := range []int{codec.ReqAuthListUser, codec.ReqAuthListACL, codec.ReqGetAllMessageRequestMode} {
			require.Equal(f, string(f.a.mustCall(code, nil, nil).Body), string(f.b.mustCall(code, nil, nil).Body))
		}
		require.Contains(f, string(f.b.mustCall(codec.ReqGetAllSubscriptionGroupConfig, nil, nil).Body), `"Flag"`)
		f.b.as("shop").mustSend("T", 0, "", "x")
		forbidden(f, f.b.as("shop").send("Read", 0, "", []byte("x")))
		require.Empty(f, f.must("broker join", "name=broker-b").Steps)

		p, err = f.plan("broker retire", "name=broker-a")
		require.NoError(f, err)
		require.True(f, p.Destructive)
		require.Contains(f, f.warnings(), "Fifo is ordered")
		f.target.User = credentials("viewer")
		f.fails("broker retire", "name=broker-a", "NO_PERMISSION")
	})
}

func TestJoinCopiesBansOfATopicThatExists(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.createTopic("T", 1, 6)
		f.a.mustCall(codec.ReqUpdateAndGetGroupForbidden,
			&codec.UpdateGroupForbiddenRequestHeader{Group: "g", Topic: "T", Readable: new(false)}, nil)
		f.must("broker join", "name=broker-b")
		require.Contains(f, string(f.b.mustCall(codec.ReqGetAllSubscriptionGroupConfig, nil, nil).Body), `"T"`)
		require.Empty(f, f.must("broker join", "name=broker-b").Steps)
	})
}

func TestResizeLeavesMirroredAndStaticTopics(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.creation("T"))
		h := ops.TopicHeader("S", nil)
		permitted(t, target.call(codec.ReqUpdateAndCreateStaticTopic, &h, []byte(`{"topic":"S","scope":"__global__",
			"totalQueues":1,"bname":"broker-a","epoch":1,"hostedQueues":{"0":[{"bname":"broker-a","endOffset":-1}]}}`)))
		s := target.s
		s.fs, s.conf = vfs.NewMem(), s.conf+"brokerName=broker-b\n"
		f := &fleet{T: t, b: start(t, s),
			target: ops.Target{Client: ops.NewClient(s.namesrv, time.Minute), NameServers: []string{target.namesrv}}}
		defer f.target.Client.Close()
		elapse(time.Second)
		f.must("broker join", "name=broker-b")
		require.Regexp(t, "S is left out: it is static.*\n.*T is left out: the mirror m", f.warnings())
		require.True(t, f.b.topics.Get("S") == nil && f.b.topics.Get("T") == nil)
		f.fails("broker retire", "name=broker-a", "mirror m")
		target.tell(insight.DeleteMirror)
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
			f.a.mustSend("T", 0, props+"KEYS\x01k\x02", text)
			due[text] = time.Now().Add(delay).UnixMilli()
		}
		for i := range 70 {
			send(timedProps(fmt.Sprint("t", i), delay), fmt.Sprint("t", i))
			send(fmt.Sprintf("UNIQ_KEY\x01d%d\x02%s", i, level), fmt.Sprint("d", i))
		}
		send("UNIQ_KEY\x01x\x02TIMER_DELAY_SEC\x01180\x02", "x "+strings.Repeat("x", 19998))
		permitted(f, f.a.recallFromT(recallOf(f.T, f.a.mustSend("T", 0, timedProps("early", delay), "early"))))
		late := recallOf(f.T, f.a.mustSend("T", 0, timedProps("late", delay), "late"))
		elapse(15 * time.Second)
		send(timedProps("t69", delay), "t69 again")

		f.fails("broker retire", "name=broker-a grace=0s wait=3s", "T (delayed", "passed on")
		elapse(10 * time.Second) // the timers roll
		f.a = f.a.kill()
		elapse(time.Second)
		require.Equal(f, []string{"broker-b"}, f.writers())
		require.Contains(f, f.a.send("T", 0, "", []byte("x")).Remark, "retired")
		require.Empty(f, f.must("broker retire", "name=broker-a wait=1m").Remains)
		timers, err := ops.NewSession(f.target).ListTimers(f.Context(), &ops.PendingArgs{Limit: 1000})
		require.NoError(f, err)
		require.Len(f, timers.Items, len(due)+1)

		f.must("broker retire", "name=broker-a undo=true")
		require.Len(f, f.writers(), 2)
		permitted(f, f.a.addUser("shop", "Topic:T Pub").recallFromT(late))
		f.a.mustSend("T", 0, level, "after the undo")
		f.fails("broker retire", "name=broker-b grace=0s wait=3s", "broker-a has passed messages on itself")
		f.a = f.a.restart()
		elapse(delay + 2*time.Second)
		require.Equal(f, []string{"after the undo"}, texts(f.a.all("T", 0)))
		for _, rec := range f.b.all("T", 0) {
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
		f.b.createTopic("T", 1, 6)
		f.a.createTopic("T", 2, 6)
		f.a.createTopic("Unread", 1, 6)
		f.a.createGroup("away", nil)
		f.must("broker join", "name=broker-b grace=0s")
		f.a.commit("away", "T", 0, 0)
		f.a.commit("g", "T", 0, 0)
		f.a.mustSend("Unread", 0, "", "x")
		f.fails("broker retire", "name=broker-a wait=32s", "refreshing their routes")
		first := logOffset(f.T, f.a.mustSend("T", 0, "", "with an old route"))
		f.a.mustSend("T", 0, timedProps("soon", 10*time.Second), "soon")
		half := f.a.sendHalf("T", "p", "committed", codec.PropTimerDelaySec, "60")
		const retire = "name=broker-a wait=1s "
		f.fails("broker retire", retire, "sends to T still come")
		f.fails("broker retire", retire+"force=true", "away (unread, group offline: 1)", "open transactions: 1", "T (delayed: 1)")
		f.a.mustEnd(half, codec.SysFlagTransactionCommit)
		elapse(10 * time.Second)
		open := f.a.popN("T", 2, time.Minute)
		f.a.mustAck(open[0])
		f.fails("broker retire", retire+"abandon=away", "not finished: g (unread, group offline: 1)")
		f.a.mustAck(open[1])
		permitted(f, f.a.sendBack("g", first, 2, nil))
		f.fails("broker retire", retire+"abandon=away", "not finished: g (retries: 1)")
		elapse(5 * time.Second)
		f.fails("broker retire", retire+"abandon=away", "g (")
		f.a.commit("g", codec.RetryTopic("g"), 0, 1)
		permitted(f, f.a.sendBack("g", first, -1, nil))
		f.fails("broker retire", retire+"abandon=away", "left behind: g (dead letters: 1), Unread (read by no group: 1)")
		f.a.beat("c", consumer(f, "away", 1, "Other", "*"))
		f.fails("broker retire", retire+"abandon=g,Unread", "away (unread, not subscribed to T: 2)")
		p := f.must("broker retire", retire+"abandon=away,g,Unread")
		require.Len(f, p.Remains, 3)
		require.Equal(f, "broker-a can be switched off", p.Steps[len(p.Steps)-1].Note)
		f.fails("broker retire", "name=broker-b", "no other broker would serve T, Unread")
		f.fails("broker join", "name=broker-a", "--undo")
		elapse(time.Minute)
		require.Equal(f, []string{"committed"}, texts(f.b.all("T", 0)))
	})
}

func TestRetireCountsGroupsOfOtherBrokers(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.must("broker join", "name=broker-b grace=0s")
		f.b.createGroup("away", nil)
		f.b.commit("away", "T", 0, 0)
		f.a.mustSend("T", 0, "", "x")
		f.a.commit("g", "T", 0, 1)
		f.fails("broker retire", "name=broker-a grace=0s", "left behind: away (unread")
	})
}

func TestJoinGivesNoPoliciesToANamesake(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.addUser("shop", "Topic:T Pub")
		permitted(f, f.b.callJSON(codec.ReqAuthCreateUser, &codec.UserRequestHeader{Username: "shop"},
			&body.UserInfo{Username: "shop", Password: "another one"}))
		f.must("broker join", "name=broker-b grace=0s")
		require.Contains(f, f.warnings(), "user shop stays as it is")
		require.NotContains(f, string(f.b.mustCall(codec.ReqAuthListACL, nil, nil).Body), "shop")
	})
}

func TestRetireKeepsWhatNoBrokerConfirms(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.must("broker join", "name=broker-b grace=0s")
		f.a.mustSend("T", 0, timedProps("t", time.Minute), "timer")
		f.a.mustSend("T", 0, "DELAY\x015\x02", "level")
		conf := f.b.s.conf
		for setting, reason := range map[string]string{"timerWheelEnable=false": "needs timerWheelEnable=true",
			"timerMaxDelaySec=5": "timerMaxDelaySec", "brokerRole=SYNC_MASTER\ninSyncReplicas=2\ntotalReplicas=2": "broker-b"} {
			f.b.s.conf = conf + setting + "\n"
			f.b = f.b.restart()
			elapse(time.Second)
			f.fails("broker retire", "name=broker-a grace=0s wait=2s", "T (delayed: 2)", reason)
		}
		elapse(time.Minute)
		require.ElementsMatch(f, []string{"timer", "level"}, texts(f.a.all("T", 0)))
	})
}

// New messages get the offsets of those that were passed on.
func TestRetiredBrokerReturnsWithAnEmptyLog(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		const level, file = "DELAY\x015\x02", "/data/config/retirement.json"
		f.must("broker join", "name=broker-b grace=0s")
		for range 10 {
			f.a.mustSend("T", 0, level, "old")
		}
		f.must("broker retire", "name=broker-a grace=0s")
		f.must("broker retire", "name=broker-a undo=true")
		kept, err := vfs.ReadFile(f.a.s.fs, file)
		require.NoError(f, err)
		f.a.s.fs = vfs.NewMem()
		require.NoError(f, f.a.s.fs.MkdirAll("/data/config"))
		require.NoError(f, vfs.WriteFileAtomic(f.a.s.fs, file, kept, false))
		f.a = f.a.restart()
		f.a.createTopic("T", 1, 6)
		for range 20 {
			f.a.mustSend("T", 0, level, "new")
		}
		elapse(time.Minute + time.Second)
		require.Equal(f, slices.Repeat([]string{"new"}, 20), texts(f.a.all("T", 0)))
	})
}

func TestRetireOutlastsAFailover(t *testing.T) {
	g, network := startGuided(t), mem.NewNetwork()
	others := g.dialer
	g.dialer = client.DialerFunc(func(ctx context.Context, nw, addr string) (net.Conn, error) {
		if addr == fleetNamesrv {
			return network.Dial(ctx, addr)
		}
		return others.DialContext(ctx, nw, addr)
	})
	f := newFleet(t, network, g.dialer)
	f.a = g.broker(fleetConf + quorumConf)
	slaves := []*testBroker{g.broker(fleetConf + quorumConf), g.broker(fleetConf + quorumConf)}
	f.b = start(t, setup{conf: fleetConf + "brokerName=broker-b\ntimerMaxDelaySec=4000\n", namesrv: g.dialer})
	g.inSync(f.a, 3)
	f.a.createTopic("T", 1, 6)
	f.b.registrar.RegisterAll()
	f.must("broker join", "name=broker-b grace=0s")
	var handle string
	for i := range 10 { // broker-b refuses those that wait for two hours
		handle = recallOf(t, f.a.mustSend("T", 0, timedProps(fmt.Sprint(i), time.Duration(2-i%2)*time.Hour), "x"))
		f.a.mustSend("T", 0, fmt.Sprintf("DELAY\x01%d\x02", 17+i%2), "x")
	}
	p, err := f.plan("broker retire", "name=broker-a grace=0s wait=1m")
	require.NoError(t, err)
	killed := false
	p.Waiting = func(reason string) {
		if !killed && strings.Contains(reason, "T (delayed: 10); 10 passed on") {
			killed = true
			kill(f.a)
			permitted(t, f.b.call(codec.ReqUpdateBrokerConfig, nil, []byte("timerMaxDelaySec=9000")))
		}
	}
	require.NoError(t, p.Run(t.Context(), nil))
	require.True(t, killed)
	f.b.waitQueue(codec.TimerTopic, 0, 20)
	require.Len(t, f.b.all(codec.TimerTopic, 0), 20)
	master := slaves[slices.IndexFunc(slaves, func(b *testBroker) bool { return !b.self.IsSlave() })].dial()
	require.Contains(t, master.send("T", 0, "", []byte("x")).Remark, "retired")
	require.Equal(t, []string{"broker-b"}, f.writers())
	permitted(t, master.recallFromT(handle))
	f.b.waitQueue(codec.TimerTopic, 0, 21)
	kill(f.b)
	require.Contains(t, master.recallFromT(handle).Remark, "may have moved to broker-b")
}

func TestRetiredBrokerRefusesGRPCSends(t *testing.T) {
	b := startGRPC(t, "")
	c := b.sdk(grpcclient.Options{Group: "g"})
	b.mustCall(codec.ReqChangeRetirement, &insight.RetireHeader{Phase: string(insight.Leaving)}, nil)
	c.send("taken", nil)
	require.Equal(t, "T", b.retire.Status().LastTopic)
	b.mustCall(codec.ReqChangeRetirement, &insight.RetireHeader{Phase: string(insight.Closed)}, nil)
	require.ErrorContains(t, errorOf(c.trySend("refused", nil)), "retired")
	require.Len(t, c.receive(1, nil), 1)
}
