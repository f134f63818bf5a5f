package broker

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
	"skylark/internal/signature"
)

// wideLimits are never reached.
const wideLimits = "userMaxSendRate=1000000000\nuserMaxSendBytes=1000000000000\nuserMaxConnections=1000\n"

func percentile(times []time.Duration, p int) float64 {
	slices.Sort(times)
	return float64(times[len(times)*p/100])
}

// BenchmarkLimitNotReached alternates between turns with and without a limit, and reports the ratio of their medians.
func BenchmarkLimitNotReached(b *testing.B) {
	f := func(name, conf string, req func(owner string) *codec.Command) {
		b.Run(name, func(b *testing.B) {
			br := startBroker(b, benchConf+conf)
			fillQueue(b, br, 64)
			br.limitTopic("free", 1, "")
			br.limitTopic("held", 1, "+max.send.rate=1000000000")
			br.createGroup("free", nil)
			br.limitGroup("held", 1e9)
			if conf != "" {
				br.addUser("held", "Topic:* Pub")
				br.addUser("free", "Topic:* Pub")
				for _, attribute := range []string{rate.SendRate, rate.SendBytes, rate.Connections} {
					br.limitUser("free", attribute, "unlimited")
				}
			}
			var loops [2]*loop
			var times [2][]time.Duration
			for i, owner := range []string{"free", "held"} {
				loops[i] = newLoop(b, br, repeat(32, func(int) *codec.Command { return req(owner) })...)
			}
			for b.Loop() {
				for _, i := range []int{0, 1, 1, 0} {
					for !br.store.CanAppend(64 << 10) {
						runtime.Gosched()
					}
					began := time.Now()
					loops[i].turn()
					times[i] = append(times[i], time.Since(began))
				}
			}
			b.ReportMetric(percentile(times[0], 50)/32, "ns/request")
			b.ReportMetric(percentile(times[1], 50)/percentile(times[0], 50), "ratio")
		})
	}
	send := func(topic string) *codec.Command { return sendRequest(topic, 0, benchProps, make([]byte, 1024)) }
	f("topic", "", send)
	f("user", aclConf+wideLimits, func(user string) *codec.Command {
		return signature.NewKey("hush-"+user).Sign(send("T"), user)
	})
	f("group", "", func(group string) *codec.Command { return pullRequest(group, "T", 0, 0, 0) })
}

// BenchmarkLimitFlood has one user offer ten times its 1,000 messages a second in every other second, and reports the ratio
// of another user's p99 with and without that. The flood is encoded once: a client's garbage would pause the broker here.
func BenchmarkLimitFlood(b *testing.B) {
	br := startBroker(b, benchConf+aclConf)
	br.createTopic("T", 1, 6)
	br.addUser("loud", "Topic:T Pub")
	calm, data := br.addUser("calm", "Topic:T Pub"), make([]byte, 1024)
	br.limitUser("loud", rate.SendRate, "1000")
	frame := signature.NewKey("hush-loud").Sign(sendRequest("T", 0, benchProps, data), "loud").AppendTo(nil)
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
				permitted(b, calm.send("T", 0, benchProps, data))
				times[flood] = append(times[flood], time.Since(began))
			}
			over.Store(true)
			flooding.Wait()
		}
	}
	require.Greater(b, int(br.store.MaxOffset("T", 0)), len(times[0])+len(times[1])+1000, "the flood has arrived")
	b.ReportMetric(percentile(times[0], 99)/1000, "quiet-p99-µs")
	b.ReportMetric(percentile(times[1], 99)/percentile(times[0], 99), "ratio")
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
	br := startBroker(b, "")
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
			permitted(b, br.callJSON(codec.ReqUpdateAndCreateSubscriptionGroupList, nil, &list))
		}
		b.ReportMetric(heap()-before, unit)
	}
	require.NotNil(b, br.groups.Get("group-9-9").ReceiveLimit)
}
