package contract

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"testing"

	"skylark/internal/testkit/short"

	"github.com/stretchr/testify/require"
)

var (
	firstSeed  = flag.Uint64("seed", 1, "the first seed")
	seeds      = flag.Uint64("seeds", 1, "how many seeds run")
	replicated = flag.Bool("quorum", false, "make broker a three replicas with SYNC_FLUSH, which are killed")
	only       = flag.String("cells", "", "a regular expression for the names of the cells that run, such as pop/fifo")
)

var protocols = []struct {
	name string
	new  func(*cell) consumer
}{{"pull", newPuller}, {"pop", newPopper}, {"grpc-local", newSDK(true)}, {"grpc-cluster", newSDK(false)}}

func TestConsumption(t *testing.T) {
	short.Skip(t, "its retries take a minute of real time")
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runSeed(t, seed) })
	}
}

// settings alternates each setting that decides where retries and check points are kept.
func settings(r *rand.Rand, life uint64) string {
	return fmt.Sprintf("enableRetryTopicV2=%t reviveQueueNum=%d useSeparateRetryQueue=%t enablePopBufferMerge=%t", life%2 == 0,
		[]int{8, 2}[life%2], r.IntN(2) == 0, r.IntN(2) == 0)
}

// run is the cells of a seed. All of them take each phase together, because they share the servers.
type run struct {
	t     *testing.T
	cells map[string]*cell
}

// phase runs f, and then the listeners.
func (r *run) phase(name string, f func(*cell)) { r.each(name, func(c *cell) { f(c); c.listen() }) }

// each runs f in each cell that has not failed.
func (r *run) each(name string, f func(*cell)) {
	var wg sync.WaitGroup
	var failed sync.Map
	for cellName, c := range r.cells {
		wg.Go(func() {
			if !r.t.Run(cellName+"/"+name, func(t *testing.T) { c.t = t; f(c) }) {
				failed.Store(cellName, nil)
			}
		})
	}
	wg.Wait()
	for name := range failed.Range {
		delete(r.cells, name.(string))
	}
}

func runSeed(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	sys, r := newSystem(t, settings(random, seed), *replicated), &run{t, map[string]*cell{}}
	for i, p := range protocols {
		for j, k := range kinds {
			if name := p.name + "/" + k.name; regexp.MustCompile(*only).MatchString(name) {
				c := &cell{sys: sys, rand: rand.New(rand.NewPCG(seed, uint64(1+i*len(kinds)+j))), kind: k, newConsumer: p.new,
					cut: (int(seed) + i + j) % len(changes)}
				c.use(p.name + "-" + k.name)
				r.cells[name] = c
			}
		}
	}
	require.NotEmpty(t, r.cells)
	r.phase("start", func(c *cell) { c.begin(seed) })
	for life := range uint64(2) {
		r.phase("backlog", func(c *cell) { c.updateGroup(); c.leaveBacklog() })
		sys.restart(life == 0, settings(random, seed+life+1))
		r.phase("restart", func(c *cell) {
			require.Equal(c.t, len(c.open()), c.lag(), "the lag before a consumer is back")
			c.consumer.connect()
			c.updateGroup()
			c.drain()
		})
	}
	r.phase("backlog", (*cell).leaveBacklog)
	sys.change(fmt.Sprintf("enableRetryTopicV2=%t enablePopBufferMerge=%t", seed%2 != 0, random.IntN(2) == 0))
	r.phase("change", func(c *cell) { c.updateGroup(); c.drain() })
	// One restart meets all changes, because it finds each cell in the middle of another.
	r.each("before-cut", func(c *cell) { c.goThrough(changes[:c.cut]); c.beginChange(changes[c.cut]) })
	sys.restart(seed%2 != 0, settings(random, seed+1))
	r.each("after-cut", func(c *cell) {
		c.t.Log("the restart came during:", changes[c.cut].name)
		c.consumer.connect()
		c.finishChange()
		c.goThrough(changes[c.cut+1:])
	})
}

// use gives the cell a new topic, group and consumer. It does not tell the servers.
func (c *cell) use(topic string) {
	*c = cell{t: c.t, sys: c.sys, rand: c.rand, kind: c.kind, newConsumer: c.newConsumer, cut: c.cut,
		topic: topic, group: "g-" + topic, filter: "*", byKey: c.kind.name == "keyed"}
	c.consumer = c.newConsumer(c)
	_, c.pulls = c.consumer.(*puller)
}

// begin lets the group read each queue once, and then consume the largest messages. Those of one kind of topic, which
// changes with the seed, are more than a response can hold.
func (c *cell) begin(seed uint64) {
	c.addListeners()
	c.createTopic()
	c.updateGroup()
	c.awaitRoute()
	c.consumer.connect()
	for range c.brokers() {
		require.Empty(c.t, c.receive(1))
	}
	c.send(slices.Repeat([]int{100}, keys), func(i int) int { return i })
	c.drain()
	if c.kind != kinds[seed%uint64(len(kinds))] {
		return
	}
	largest := maxBodyBytes
	if c.kind.name == "lite" { // as in Java, the limit is that of the whole record
		largest -= 1 << 10
	}
	// Six of them outgrow a frame: message groups leave some queues empty.
	c.send(append(slices.Repeat([]int{2_900_000}, keys-1), largest), func(i int) int { return i })
	c.awaitLag()
	c.work(c.receive(32))
	c.drain()
}
