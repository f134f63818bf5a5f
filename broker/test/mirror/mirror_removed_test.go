package mirror_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// disguise makes a source look like RocketMQ, and notes what it is asked.
type disguise struct {
	mu       sync.Mutex
	requests map[int]int
	swept    map[string]map[int]bool // the queues of each topic
}

func disguiseSource(target *Site) *disguise {
	d, plain := &disguise{requests: map[int]int{}, swept: map[string]map[int]bool{}}, target.Setup.Namesrv
	target.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := plain.DialContext(ctx, network, addr)
		return disguisedConn{c, d}, err
	})
	target.Instance = target.Restart()
	return d
}

func (d *disguise) note(req *codec.Command) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.requests[int(req.Code)]++; req.Code == codec.ReqQueryConsumeQueue {
		name := req.Get("topic")
		if d.swept[name] == nil {
			d.swept[name] = map[int]bool{}
		}
		id, _ := strconv.Atoi(req.Get("queueId"))
		d.swept[name][id] = true
	}
}

func (d *disguise) count(code int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.requests[code]
}

// sweptQueues counts each queue once.
func (d *disguise) sweptQueues() (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ids := range d.swept {
		n += len(ids)
	}
	return n
}

type disguisedConn struct {
	net.Conn
	*disguise
}

func (c disguisedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if i := bytes.Index(p[:n], []byte("dispatchedPhyOffset")); i >= 0 {
		p[i] = '_'
	}
	return n, err
}

func (c disguisedConn) Write(p []byte) (int, error) {
	var out []byte
	var req codec.Command
	for rest := p; len(rest) > 0; {
		f, n, _, err := codec.SplitFrame(rest, 1<<24)
		if err != nil || n == 0 || req.Decode(f) != nil {
			panic("the client writes whole frames")
		}
		if c.note(&req); req.Code == codec.ReqListMirrors {
			req.Code = 32000 // unknown
			out = req.AppendTo(out)
		} else {
			out = append(out, rest[:n]...)
		}
		rest = rest[n:]
	}
	_, err := c.Conn.Write(out)
	return len(p), err
}

func requireUnproven(target *Site, warning string, unsearchable float64) {
	target.T.Helper()
	m := target.MirrorStatus()
	require.False(target.T, m.SourceIdle)
	require.True(target.T, m.Unproven)
	require.Contains(target.T, strings.Join(m.Warnings, "\n"), warning)
	target.RequireMetrics(map[string]float64{"skylark_mirror_unsearchable_topics": unsearchable})
}

func TestMoveFindsTheHighestRemovedQueue(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		asked := disguiseSource(target)
		source.CreateTopic("T", topic.MaxQueueNums, 6)
		source.MustSend("T", topic.MaxQueueNums-1, "", "left behind")
		source.CreateTopic("T", 2, 6)
		target.Mirror(source.Creation())
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		for range 2 {
			Elapse(40 * time.Second)
			m := target.MirrorStatus()
			require.False(t, m.SourceIdle)
			require.Equal(t, []string{"T"}, m.Omitted)
			require.Contains(t, m.Warnings[0], "give it 65535 read queues")
			target.Instance = target.Kill()
		}
		require.Less(t, asked.count(codec.ReqGetMaxOffset), 10_000, "RocketMQ would allocate the queues before it")
	})
}

func TestMoveFinishesWhenEveryQueueIsSearchedAndStaysSo(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		asked := disguiseSource(target)
		source.SendN("T", 0, 1)
		target.Mirror(source.Creation())
		target.Tell(insight.PromoteMirror)
		Elapse(5 * time.Second)
		target.MustSend("T", 0, "", "the promotion has not waited")
		require.Regexp(t, `final search for removed queues is [1-9]\d% done`, target.MirrorStatus().Warnings)
		Elapse(40 * time.Second)
		require.True(t, target.MirrorStatus().SourceIdle)
		require.Equal(t, topic.MaxQueueNums-2, asked.sweptQueues())

		before := asked.count(codec.ReqQueryConsumeQueue)
		target.Instance = target.Kill()
		for range 5 {
			Elapse(time.Second)
			require.True(t, target.MirrorStatus().SourceIdle)
			require.Empty(t, target.MirrorStatus().Warnings)
		}
		require.LessOrEqual(t, asked.count(codec.ReqQueryConsumeQueue)-before, 1024)
	})
}

func TestSourceThatRetiresBeforeTheFinalSearchEndsIsUnproven(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		disguiseSource(target)
		for i := range 30 {
			source.CreateTopic(codec.RetryTopic(fmt.Sprint("g", i)), 1, 6)
		}
		Permitted(t, source.UpdateConfig("brokerPermission=4\n"))
		Permitted(t, target.TryMirror(source.Creation()))
		Elapse(2 * time.Second)
		require.True(t, target.MirrorStatus().Retired)
		source.Stop()
		target.Instance = target.Restart()
		Elapse(SettleTime)
		target.RequireHealthy()
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		target.MustSend("T", 0, "", "new")
		requireUnproven(target, "start it again", 31)
	})
}

func TestSourceWithRocksDBIsSearchedWithinABound(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.Reconfigure("storeType=defaultRocksDB\n")
		asked := disguiseSource(target)
		target.Mirror(source.Creation())
		require.Empty(t, target.MirrorStatus().Warnings)
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		Elapse(40 * time.Second)
		requireUnproven(target, "RocksDB", 1)
		require.Equal(t, 1024, asked.sweptQueues())
	})
}

func TestStandbyCountsTheTopicsThatItCannotSearch(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.Reconfigure("storeType=defaultRocksDB\n")
		disguiseSource(target)
		for i := range 65 {
			source.CreateTopic(fmt.Sprint("T", i), 1, 6)
		}
		Permitted(t, target.TryMirror(source.Creation()))
		Elapse(time.Second)
		target.RequireMetrics(map[string]float64{"skylark_mirror_unsearchable_topics": 2})
		require.Regexp(t, `\b2 topics cannot be searched.*RocksDB`, target.MirrorStatus().Warnings)
	})
}

func TestRocketMQIsSeldomAskedForItsRuntimeInformation(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		asked := disguiseSource(target)
		target.Mirror(source.Creation())
		rounds, infos := asked.count(codec.ReqGetAllConsumerOffset), asked.count(codec.ReqGetBrokerRuntimeInfo)
		for range 60 {
			source.SendN("T", 0, 1)
			Elapse(time.Second)
		}
		require.Greater(t, asked.count(codec.ReqGetAllConsumerOffset)-rounds, 40)
		require.Equal(t, 2, asked.count(codec.ReqGetBrokerRuntimeInfo)-infos)
	})
}

// withRemovedQueue leaves a message in one removed queue of a retry topic, and then of a dead-letter topic.
func withRemovedQueue(t *testing.T, id int32, test func(t *testing.T, source, target *Site, name string)) {
	for _, name := range []string{codec.RetryTopic("g"), codec.DLQTopic("g")} {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			source.CreateTopic(name, id+1, 6)
			source.MustSend(name, int(id), "", "left behind")
			source.CreateTopic(name, 1, 6)
			test(t, source, target, name)
		})
	}
}

func TestMoveFindsRemovedQueuesOfRetriesAndDeadLetters(t *testing.T) {
	withRemovedQueue(t, topic.MaxQueueNums-1, func(t *testing.T, source, target *Site, name string) {
		disguiseSource(target)
		target.Mirror(source.Creation())
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		Elapse(40 * time.Second)
		require.False(t, target.MirrorStatus().SourceIdle)
		require.Equal(t, []string{name}, target.MirrorStatus().Omitted)
	})
}

func TestStandbyCopiesRetriesAndDeadLettersOnceTheirQueuesAreBack(t *testing.T) {
	withRemovedQueue(t, 2, func(t *testing.T, source, target *Site, name string) {
		disguiseSource(target)
		target.Mirror(source.Creation())
		require.Equal(t, []string{name}, target.MirrorStatus().Omitted)
		source.CreateTopic(name, 3, 6)
		Elapse(SettleTime)
		require.Empty(t, target.MirrorStatus().Omitted)
		require.EqualValues(t, 1, target.Store().MaxOffset(name, 2))
	})
}

func TestSkylarkServesRemovedQueuesOfRetriesAndDeadLetters(t *testing.T) {
	withRemovedQueue(t, 2, func(t *testing.T, source, target *Site, name string) {
		target.Mirror(source.Creation())
		target.RequireHealthy()
		require.EqualValues(t, 1, target.Store().MaxOffset(name, 2))
	})
}

func TestMirrorReportsUnreadableQueuesOfRetries(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		names := []string{codec.DLQTopic("g"), codec.RetryTopic("g")}
		for _, name := range names {
			source.CreateTopic(name, 2, 6)
			source.MustSend(name, 1, "", "unreadable")
			c := source.Topics.Get(name).Config
			c.ReadQueueNums = 1
			require.NoError(t, source.Topics.Update(c))
		}
		target.Mirror(source.Creation())
		require.Equal(t, names, target.MirrorStatus().Omitted)
		require.EqualValues(t, 1, target.Store().MaxOffset(names[0], 1))
		require.Regexp(t, "has 2 write queues", target.MirrorStatus().Warnings)
	})
}

func TestMirrorWithAConsumersRightsSaysWhyItIsUnproven(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		disguiseSource(target)
		c := source.Creation()
		c.Spec.Topics, c.Spec.Groups, c.Spec.PopHoldMillis = []string{"T"}, []string{"g"}, 0
		target.Mirror(c)
		target.RequireMetrics(map[string]float64{"skylark_mirror_unsearchable_topics": 0})
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		Elapse(40 * time.Second)
		requireUnproven(target, "removed queues with --groups", 1)
	})
}

// A failed message stays popped for its whole retry delay, which may be longer than --pop-hold.
func TestMoveIsUnprovenWhileTheSourceMayHideARetry(t *testing.T) {
	for _, hold := range []time.Duration{0, 30 * time.Second} {
		t.Run(hold.String(), func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				source.Reconfigure("popConsumerKVServiceEnable=true\n")
				disguiseSource(target)
				source.SendN("T", 0, 1)
				if hold > 0 {
					require.Len(t, source.PopN("T", 1, time.Hour), 1)
				}
				c := source.Creation()
				c.Spec.PopHoldMillis = hold.Milliseconds()
				target.Mirror(c)
				Elapse(hold)
				target.Mirror(promotion)
				Elapse(2 * time.Minute)
				if hold == 0 {
					require.True(t, target.MirrorStatus().SourceIdle)
					return
				}
				require.Empty(t, target.PopN("T", 1, time.Hour))
				requireUnproven(target, "longest retry delay", 0)
				Elapse(time.Hour)
				require.Len(t, target.PopN("T", 1, time.Hour), 1)
			})
		})
	}
}

func TestRetiredSourceThatMayHideARetryStaysUnprovenWhenItIsOff(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.Reconfigure("popConsumerKVServiceEnable=true\n")
		disguiseSource(target)
		Permitted(t, source.UpdateConfig("brokerPermission=4\n"))
		c := source.Creation()
		c.Spec.PopHoldMillis = 30_000
		target.Mirror(c)
		Elapse(2 * time.Minute)
		require.True(t, target.MirrorStatus().Retired)
		source.Stop()
		target.Instance = target.Restart()
		Elapse(SettleTime)
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		target.MustSend("T", 0, "", "new")
		requireUnproven(target, "longest retry delay", 0)
	})
}
