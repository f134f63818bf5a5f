//go:build interop && linux

package failover

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/admin"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/test/internal/rig"
)

// changeInterval is the pause between two changes of topics and groups.
const changeInterval = 100 * time.Millisecond

// TestRollingUpgrade replaces a quorum of an earlier release under load. The role moves to the first new
// broker, so each version is master of the other.
func TestRollingUpgrade(t *testing.T) {
	skipIfMissing(t)
	if *flagRelease == "" {
		t.Skip("it needs -release")
	}
	for _, commit := range releases() {
		t.Run(commit, func(t *testing.T) { upgradeFrom(t, commit) })
	}
}

func releases() []string { return strings.Fields(strings.ReplaceAll(*flagRelease, ",", " ")) }

func upgradeFrom(t *testing.T, commit string) {
	binary, err := rig.BuildRelease(rig.WorkDir(t), commit)
	require.NoError(t, err)
	c := newCluster(t, ours, shape{controllers: 3, brokers: 3, quorum: true, binary: binary})
	r, epoch := newRecord(), c.epoch()
	l := startLoad(c, r)
	t.Cleanup(l.stop)
	tables := startChanges(l)
	t.Cleanup(tables.stop)
	works := func(what string) {
		t.Helper()
		c.AwaitWithin(healTimeout, what+": the group is whole", func() bool { return c.whole(len(c.brokers)) })
		sent, changed := len(r.since(ours, 0)), tables.done.Load()
		c.AwaitWithin(healTimeout, what+": sends and changes succeed", func() bool {
			return len(r.since(ours, sent)) > 300 && tables.done.Load() > changed+5
		})
		t.Logf("%s: master %s, epoch %d", what, c.master(), c.epoch())
	}
	upgrade := func(servers ...*server) {
		for _, x := range servers {
			x.p.StopTimeout = stopGrace
			require.NoError(t, x.p.Stop())
			x.binary = os.Getenv(envBinary)
			require.NoError(t, x.start())
			c.AwaitWithin(readyTimeout, x.String()+" answers", func() bool {
				_, err := c.ask(x.addr(), map[string]int{"broker": codec.ReqGetBrokerRuntimeInfo,
					"controller": codec.ReqControllerGetMetadataInfo}[x.role], "")
				return err == nil
			})
			works(x.String() + " is new")
		}
	}
	works("all are old")
	first, slaves := c.master(), c.slaves()
	upgrade(c.controllers[0], slaves[0])
	// Release e9cae72 applies changes of topics and groups to its own tables even as a slave, and
	// acknowledges them. So an operator makes none until the routes name the new master.
	tables.pauseIf(commit == "e9cae72", func() {
		require.NoError(t, admin.Run(c.ctx, &admin.Options{Broker: brokerName, To: int64(slaves[0].id),
			Namesrv: []string{c.namesrv.addr()}, Wait: 10 * time.Second, Client: c.Client, Say: t.Logf}))
		c.AwaitWithin(readyTimeout, "the new route", func() bool {
			return l.master.Load().addr == slaves[0].addr()
		})
	})
	works("the role has moved")
	upgrade(c.controllers[1], first, slaves[1], c.controllers[2])

	heal, err := killed(c.master())
	require.NoError(t, err)
	c.AwaitWithin(healTimeout, "another master", func() bool { return c.master() != slaves[0] })
	require.NoError(t, heal())
	works("the new master was killed")

	tables.finish()
	l.pause()
	f, err := check(c, r, c.epoch()-epoch+1, goGroup)
	require.NoError(t, err)
	require.Empty(t, f.wrong)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		want := c.tablesOf(t, c.brokers[0])
		tables.verify(t, want)
		for _, b := range c.brokers[1:] {
			require.Equal(t, want, c.tablesOf(t, b), b.String())
		}
	}, catchUp, 10*tick)
	t.Logf("acknowledged %d messages and %d steps of changes", f.acked, tables.done.Load())
}

// changes works on topics and groups in numbered steps. A step creates a topic and a group, and changes or
// deletes those of the step before. Each request is repeated until it is acknowledged.
type changes struct {
	l      *load
	done   atomic.Int32 // steps
	last   atomic.Bool
	busy   sync.Mutex // held during a change
	cancel context.CancelFunc
	wg     sync.WaitGroup
	// sizes has the queues of each topic and the retries of its group, or 0 if both are deleted.
	sizes map[string]int32
}

func startChanges(l *load) *changes {
	ctx, cancel := context.WithCancel(context.Background())
	w := &changes{l: l, cancel: cancel, sizes: map[string]int32{}}
	w.wg.Go(func() {
		for n := int32(1); !w.last.Load() && wait(ctx, changeInterval); n++ {
			w.set(ctx, fmt.Sprint("row-", n), 1)
			if n > 1 {
				w.set(ctx, fmt.Sprint("row-", n-1), n%3)
			}
			w.done.Store(n)
		}
	})
	return w
}

// finish returns when the step under way is acknowledged.
func (w *changes) finish() {
	w.last.Store(true)
	w.wg.Wait()
}

// pauseIf runs f, between two changes if pause is set.
func (w *changes) pauseIf(pause bool, f func()) {
	if pause {
		w.busy.Lock()
		defer w.busy.Unlock()
	}
	f()
}

func (w *changes) stop() {
	w.cancel()
	w.wg.Wait()
}

func (w *changes) set(ctx context.Context, name string, size int32) {
	w.busy.Lock()
	defer w.busy.Unlock()
	c := w.l.client
	apply := func(ctx context.Context, addr string) error {
		if size == 0 {
			if err := c.DeleteTopic(ctx, addr, name); err != nil {
				return err
			}
			req := codec.NewRequest(codec.ReqDeleteSubscriptionGroup)
			req.Set("groupName", name)
			_, err := c.Do(ctx, addr, req)
			return err
		}
		var config body.TopicConfig
		config.SetDefaults()
		config.TopicName, config.ReadQueueNums, config.WriteQueueNums = name, size, size
		if err := c.CreateTopic(ctx, addr, &config); err != nil {
			return err
		}
		group := body.NewSubscriptionGroupConfig(name)
		group.RetryMaxTimes = size
		return c.CreateGroup(ctx, addr, group)
	}
	for apply(ctx, w.l.master.Load().addr) != nil && wait(ctx, retryPause) {
	}
	w.sizes[name] = size
}

// verify looks for every acknowledged change.
func (w *changes) verify(t *assert.CollectT, have tables) {
	for name, want := range w.sizes {
		var queues, retries int32
		if config := have.Topics[name]; config != nil {
			queues = config.WriteQueueNums
		}
		if config := have.Groups[name]; config != nil {
			retries = config.RetryMaxTimes
		}
		assert.Equal(t, want, queues, "queues of topic %s", name)
		assert.Equal(t, want, retries, "retries of group %s", name)
	}
}

// tables is what a broker tells of its state.
type tables struct {
	Topics  map[string]*body.TopicConfig
	Groups  map[string]*body.SubscriptionGroupConfig
	Offsets map[string]map[int32]codec.QueueOffset
}

func (c *cluster) tablesOf(t *assert.CollectT, s *server) tables {
	var topics body.TopicConfigAndMappingSerializeWrapper
	var groups body.SubscriptionGroupWrapper
	var offsets body.ConsumerOffsetSerializeWrapper
	for code, into := range map[int]any{codec.ReqGetAllTopicConfig: &topics,
		codec.ReqGetAllSubscriptionGroupConfig: &groups, codec.ReqGetAllConsumerOffset: &offsets} {
		answer, err := c.Client.Do(c.ctx, s.addr(), codec.NewRequest(code))
		require.NoError(t, err)
		require.NoError(t, body.Decode(answer.Body, into))
	}
	return tables{topics.TopicConfigTable, groups.SubscriptionGroupTable, offsets.OffsetTable}
}
