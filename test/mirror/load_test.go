//go:build interop

package mirror

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

const queues = 4

// receipt is an acknowledged send.
type receipt struct {
	site   *site
	offset codec.QueueOffset
}

// load sends 0, 1, 2 and so on to each queue of Orders, at the site whose route takes sends. It repeats a send that fails.
type load struct {
	stop   func()
	mu     sync.Mutex
	ledger [queues][]receipt
}

func startLoad(t *testing.T, sites ...*site) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	l := &load{stop: func() { cancel(); done.Wait() }}
	t.Cleanup(l.stop)
	for q := range int32(queues) {
		done.Go(func() { l.produce(ctx, q, sites) })
	}
	return l
}

func (l *load) produce(ctx context.Context, q int32, sites []*site) {
	var s *site
	var addr string
	for n, turn, tick := 0, 0, time.Tick(20*time.Millisecond); ctx.Err() == nil; turn++ {
		if <-tick; turn%10 == 0 { // in between the route is stale, as a real client's is
			for _, s = range sites {
				if addr = s.route("Orders", true); addr != "" {
					break
				}
			}
		}
		if r, err := s.send(addr, "Orders", q, strconv.Itoa(n), nil); err == nil {
			l.mu.Lock()
			l.ledger[q], n = append(l.ledger[q], receipt{s, r.QueueOffset}), n+1
			l.mu.Unlock()
		}
	}
}

func (l *load) receipts() [queues][]receipt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ledger
}

// awaitMore waits until a site has taken more sends in each queue.
func (l *load) awaitMore(s *site) {
	before := l.receipts()
	eventually(s, "the load goes on", func(c *assert.CollectT) {
		for q, list := range l.receipts() {
			require.True(c, len(list) > len(before[q])+50 && list[len(list)-1].site == s)
		}
	})
}

// check requires that a queue is in order, and has each message at the offset of its receipt. Of the source's, only those
// before copied count.
func (l *load) check(target *site, q int32, copied codec.QueueOffset) {
	t := target.TB
	var numbers []int
	for at, r := range target.read(t, "Orders", q) {
		n, err := strconv.Atoi(string(r.Body))
		require.NoError(t, err)
		require.EqualValues(t, at, r.QueueOffset)
		numbers = append(numbers, n)
	}
	require.True(t, slices.IsSorted(numbers), "the order of queue %d: %v", q, numbers)
	for n, r := range l.receipts()[q] {
		if r.site == target || r.offset < copied {
			require.Less(t, int(r.offset), len(numbers))
			require.Equal(t, n, numbers[r.offset], "queue %d, offset %d", q, r.offset)
		}
	}
	t.Logf("queue %d has %d messages", q, len(numbers))
}

// javaClients is a process of java/Clients.java or java/Mixed.java.
type javaClients struct {
	t   *testing.T
	in  io.Writer
	log string
}

func startJavaClients(t *testing.T, dir string, program ...string) *javaClients {
	lib, err := javaoracle.Jars(t.Context(), rig.WorkDir(t), javaoracle.Version55)
	require.NoError(t, err)
	cmd := exec.Command("java", "-XX:+UseSerialGC", "-Xmx256m", "-Duser.home="+dir,
		"-Drocketmq.client.rebalance.waitInterval=1000", "-cp", lib+"/*")
	cmd.Args = append(cmd.Args, program...)
	j := &javaClients{t: t, log: filepath.Join(dir, "clients.log")}
	j.in, err = cmd.StdinPipe()
	require.NoError(t, err)
	rig.Keep(t, j.log, cmd)
	return j
}

func (j *javaClients) printed(word string) []string { return printed(j.t, j.log, word) }

// printed returns the rest of the lines that begin with a word.
func printed(t testing.TB, log, word string) (list []string) {
	text, err := os.ReadFile(log)
	assert.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, word+" "); ok && strings.HasSuffix(rest, "\n") {
			list = append(list, strings.TrimSpace(rest))
		}
	}
	return list
}

func (j *javaClients) tell(command string) {
	before := len(j.printed("done"))
	_, err := fmt.Fprintln(j.in, command)
	require.NoError(j.t, err)
	eventually(j.t, "Java: "+command, func(c *assert.CollectT) {
		require.Contains(c, j.printed("done")[before:], command, launch.Tail(j.log))
	})
}

// awaitConsumed waits until all that was sent so far is consumed, and returns that.
func (j *javaClients) awaitConsumed() (sent []string) {
	eventually(j.t, "Java has consumed what it has sent", func(c *assert.CollectT) {
		if len(sent) < 50 {
			sent = j.printed("sent")
		}
		require.GreaterOrEqual(c, len(sent), 50)
		consumed := j.printed("consumed")
		require.Empty(c, slices.DeleteFunc(slices.Clone(sent), func(n string) bool { return slices.Contains(consumed, n) }))
	})
	return sent
}
