package operations_test

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
	"skylark/internal/signature"
)

// wideLimits are never reached.
const wideLimits = "userMaxSendRate=1000000000\nuserMaxSendBytes=1000000000000\nuserMaxConnections=1000\n"

// BenchmarkLimitNotReached alternates between turns with and without a limit, and reports the ratio of their medians.
func BenchmarkLimitNotReached(b *testing.B) {
	f := func(name, conf string, req func(owner string) *codec.Command) {
		b.Run(name, func(b *testing.B) {
			br := StartBroker(b, BenchConf+conf)
			FillQueue(b, br, 64)
			br.LimitTopic("free", 1, "")
			br.LimitTopic("held", 1, "+max.send.rate=1000000000")
			br.CreateGroup("free", nil)
			br.LimitGroup("held", 1e9)
			if conf != "" {
				br.AddUser("held", "Topic:* Pub")
				br.AddUser("free", "Topic:* Pub")
				for _, attribute := range []string{rate.SendRate, rate.SendBytes, rate.Connections} {
					br.LimitUser("free", attribute, "unlimited")
				}
			}
			var loops [2]*Loop
			var times [2][]time.Duration
			for i, owner := range []string{"free", "held"} {
				loops[i] = NewLoop(b, br, Repeat(32, func(int) *codec.Command { return req(owner) })...)
			}
			for b.Loop() {
				for _, i := range []int{0, 1, 1, 0} {
					for !br.Store().CanAppend(64 << 10) {
						runtime.Gosched()
					}
					began := time.Now()
					loops[i].Turn()
					times[i] = append(times[i], time.Since(began))
				}
			}
			b.ReportMetric(Percentile(times[0], 50)/32, "ns/request")
			b.ReportMetric(Percentile(times[1], 50)/Percentile(times[0], 50), "ratio")
		})
	}
	send := func(topic string) *codec.Command { return SendRequest(topic, 0, BenchProps, make([]byte, 1024)) }
	f("topic", "", send)
	f("user", ACLConf+wideLimits, func(user string) *codec.Command {
		return signature.NewKey("hush-"+user).Sign(send("T"), user)
	})
	f("group", "", func(group string) *codec.Command { return PullRequest(group, "T", 0, 0, 0) })
}

// BenchmarkLimitFlood has one user offer ten times its 1,000 messages a second in every other second, and reports the ratio
// of another user's p99 with and without that. The flood is encoded once: a client's garbage would pause the broker here.
func BenchmarkLimitFlood(b *testing.B) {
	br := StartBroker(b, BenchConf+ACLConf)
	br.CreateTopic("T", 1, 6)
	br.AddUser("loud", "Topic:T Pub")
	calm, data := br.AddUser("calm", "Topic:T Pub"), make([]byte, 1024)
	br.LimitUser("loud", rate.SendRate, "1000")
	frame := signature.NewKey("hush-loud").Sign(SendRequest("T", 0, BenchProps, data), "loud").AppendTo(nil)
	loud, err := net.Dial("tcp", br.Addr().String())
	require.NoError(b, err)
	defer loud.Close()
	go func() { _, _ = io.Copy(io.Discard, loud) }() // until it is closed
	var times [2][]time.Duration
	for b.Loop() {
		for flood := range 2 {
			var over atomic.Bool
			var flooding sync.WaitGroup
			flooding.Go(func() {
				for sent, began, tick := 0, time.Now(), time.Tick(time.Millisecond); flood == 1 && !over.Load(); <-tick {
					for ; sent < int(time.Since(began)/(100*time.Microsecond)); sent++ {
						if _, err := loud.Write(frame); err != nil {
							b.Error(err)
						}
					}
				}
			})
			for end, tick := time.Now().Add(time.Second), time.Tick(1300*time.Microsecond); time.Now().Before(end); <-tick {
				began := time.Now()
				Permitted(b, calm.Send("T", 0, BenchProps, data))
				times[flood] = append(times[flood], time.Since(began))
			}
			over.Store(true)
			flooding.Wait()
		}
	}
	require.Greater(b, int(br.Store().MaxOffset("T", 0)), len(times[0])+len(times[1])+1000, "the flood has arrived")
	b.ReportMetric(Percentile(times[0], 99)/1000, "quiet-p99-µs")
	b.ReportMetric(Percentile(times[1], 99)/Percentile(times[0], 99), "ratio")
}

// BenchmarkLimitMemory reports the heap of 100,000 groups, without limits and with 1,000 different ones.
func BenchmarkLimitMemory(b *testing.B) {
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	br := StartBroker(b, "")
	before := heap()
	for _, unit := range []string{"MiB-free", "MiB-limited"} {
		for part := range 100 {
			var list body.SubscriptionGroupList
			for i := range 1000 {
				g := body.NewSubscriptionGroupConfig(fmt.Sprint("group-", part, "-", i))
				if unit == "MiB-limited" {
					g.Attributes = map[string]string{"+" + rate.ReceiveRate: fmt.Sprint(i + 1)}
				}
				list.GroupConfigList = append(list.GroupConfigList, g)
			}
			Permitted(b, br.CallJSON(codec.ReqUpdateAndCreateSubscriptionGroupList, nil, &list))
		}
		b.ReportMetric(heap()-before, unit)
	}
	require.NotNil(b, br.Groups.Get("group-9-9").ReceiveLimit)
}
