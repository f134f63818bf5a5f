//go:build interop

package ha

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

var flagPort = flag.Int("port", 16500, "first port; 800 are used")

const (
	java49 = javaoracle.Version49
	java53 = javaoracle.Version53
	java55 = javaoracle.Version55
	ours   = rig.Skylark

	waitLimit = 60 * time.Second
	tick      = 50 * time.Millisecond
	fileSize  = 1 << 20
)

// site is a name server of ours and the brokers of one group.
type site struct {
	*rig.Cluster
	dir  string
	port int
}

// clustersAtATime bounds the tests that run in parallel. They mostly wait for Java brokers to stop or to copy tables.
const clustersAtATime = 4

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", strconv.Itoa(clustersAtATime)); err != nil {
		panic(err)
	}
	rig.QuickJVMs()
	m.Run()
}

// clusters counts the calls of newSite.
var clusters atomic.Int32

// newSite makes the test a parallel one, with 40 ports of its own.
func newSite(t *testing.T) *site {
	t.Parallel()
	port := *flagPort + 40*int(clusters.Add(1)-1)
	c := &site{Cluster: rig.New(t, client.Options{CallTimeout: 10 * time.Second}), dir: t.TempDir(), port: port}
	c.Start(rig.Server{Role: "namesrv", Port: port, Settings: rig.Parse("supportActingMaster=true reactor=epoll")})
	return c
}

// node is one broker of the group.
type node struct {
	*rig.Server
	c *site
}

// node describes a broker; id 0 is the master.
func (c *site) node(kind string, id int, props ...string) *node {
	n := &node{c: c, Server: &rig.Server{Role: "broker", Kind: kind, Dir: fmt.Sprint(c.dir, "/broker-", id),
		Port: c.port + 10*(id+1), HeapMiB: 256, Args: []string{"reactor=epoll"},
		Settings: rig.Settings{"brokerId": strconv.Itoa(id), "brokerRole": "SLAVE", "brokerName": "broker-a",
			"brokerClusterName": "DefaultCluster", "mappedFileSizeCommitLog": strconv.Itoa(fileSize),
			"mappedFileSizeConsumeQueue": "60000", "slaveReadEnable": "true", "haHousekeepingInterval": "20000",
			"registerNameServerPeriod": "10000", "autoCreateTopicEnable": "true", "diskMaxUsedSpaceRatio": "95"}}}
	if id == 0 {
		n.Settings["brokerRole"] = "ASYNC_MASTER"
	}
	maps.Copy(n.Settings, rig.Parse(strings.Join(props, " ")))
	return n
}

// start returns when the broker listens, and Skylark has also finished its start.
func (n *node) start() *node {
	starts := func() int {
		log, _ := os.ReadFile(n.Dir + "/broker.log") // there is none before the first
		return bytes.Count(log, []byte(`msg="broker started"`))
	}
	before := starts()
	n.Server = n.c.Start(*n.Server)
	n.c.Await("the broker has started", func() bool { return n.Kind != ours || starts() > before })
	return n
}

func (n *node) stop() { require.NoError(n.c, n.Stop()) }

// do calls the broker; an answer other than SUCCESS is an error.
func (n *node) do(code int, header any, data []byte) (*codec.Command, error) {
	req := protocol.NewRequest(code, header)
	req.Body = data
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return n.c.Client.Do(ctx, n.Addr(), req)
}

// send puts one message and gives the answer's code.
func (n *node) send(topic string, queueID int32, payload []byte) int {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	h := codec.SendMessageHeader{ProducerGroup: []byte("P"), Topic: []byte(topic), QueueID: queueID}
	answer, err := n.c.Client.Call(ctx, n.Addr(), client.NewSend(&h, payload))
	if err != nil { // maybe the connection to the broker of before a restart
		answer, err = n.c.Client.Call(ctx, n.Addr(), client.NewSend(&h, payload))
	}
	if err != nil {
		return -1
	}
	return answer.Code
}

func (n *node) fill(topic string, count int) {
	t := n.c
	t.Helper()
	for i := range count {
		code := n.send(topic, int32(i%4), bytes.Repeat([]byte{byte(i)}, 100+i*37%3000))
		require.Equal(t, codec.RespSuccess, code, "message %d", i)
	}
}

// log is the CommitLog in the files: the bytes of each, by name.
func (n *node) log() map[string][]byte {
	t := n.c
	dir := filepath.Join(n.Dir, "store", "commitlog")
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	out := map[string][]byte{}
	for _, e := range entries {
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		require.NoError(t, err)
		out[e.Name()] = b
	}
	return out
}

// maxOffset is commitLogMaxOffset of the broker's runtime information.
func (n *node) maxOffset() int64 {
	answer, err := n.do(codec.ReqGetBrokerRuntimeInfo, nil, nil)
	if err != nil {
		return -1
	}
	var info body.KVTable
	if body.Decode(answer.Body, &info) != nil {
		return -1
	}
	v, err := strconv.ParseInt(info.Table["commitLogMaxOffset"], 10, 64)
	if err != nil {
		return -1
	}
	return v
}

// awaitSame waits until the slave has the master's log and compares the bytes.
func awaitSame(t *testing.T, master, slave *node) {
	t.Helper()
	end := int64(-1)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		end = master.maxOffset() // it grows by the state records that a master writes for a slave of ours
		assert.Positive(c, end)
		assert.Equal(c, end, slave.maxOffset())
	}, waitLimit, tick)
	m, s := master.log(), slave.log()
	require.NotEmpty(t, s)
	for name, b := range s {
		from, err := strconv.ParseInt(name, 10, 64)
		require.NoError(t, err)
		if from >= end {
			continue // made ahead
		}
		n := int(min(end-from, int64(len(b))))
		require.True(t, bytes.Equal(m[name][:n], b[:n]), "file %s differs", name)
	}
}

// pull reads all messages of a queue.
func (n *node) pull(topic string, queueID int32) (bodies [][]byte) {
	t := n.c
	t.Helper()
	for at := codec.QueueOffset(0); ; {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		res, err := n.c.Client.Pull(ctx, n.Addr(), client.PullRequest{Group: "G", Topic: topic, QueueID: queueID, QueueOffset: at})
		cancel()
		if err != nil {
			return nil // the slave has not got the topic yet
		}
		if res.Code != codec.RespSuccess {
			return bodies
		}
		for rest := res.Body; len(rest) > 0; {
			rec, err := codec.ParseRecord(rest, true)
			require.NoError(t, err)
			bodies = append(bodies, bytes.Clone(rec.Body))
			rest = rest[rec.TotalSize:]
		}
		at = res.NextBeginOffset
	}
}

func awaitQueues(t *testing.T, master, slave *node, topic string) {
	t.Helper()
	for q := range int32(4) {
		want := master.pull(topic, q)
		require.Eventually(t, func() bool { return len(slave.pull(topic, q)) == len(want) }, waitLimit, 10*tick)
		require.Equal(t, len(want), len(slave.pull(topic, q)))
	}
}
