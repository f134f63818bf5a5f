//go:build interop

package archives

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

const (
	user, password, bucketName = "tester", "tester-password", "tier"
	waitLimit, tick            = 2 * time.Minute, 50 * time.Millisecond
	logFileBytes               = 1 << 20
)

var batch = flag.Int("batch", 32, "messages of one pull")

var lastPort = flag.Int("port", 0, "use the ports above this one instead of any free ones")

func freePort(t testing.TB, beside ...int) int {
	if *lastPort > 0 {
		*lastPort += 4
		return *lastPort
	}
	return rig.FreePort(t, beside...)
}

// server is a MinIO process with an empty bucket.
type server struct {
	addr   string
	client *minio.Client
}

func startServer(t testing.TB) server {
	dir, port := t.TempDir(), freePort(t)
	addr := rig.Local(port)
	rig.Serve(t, port, "env", "MINIO_ROOT_USER="+user, "MINIO_ROOT_PASSWORD="+password, "MINIO_UPDATE=off",
		"MINIO_BROWSER=off", "HOME="+dir, cmp.Or(os.Getenv("MINIO"), "minio"), "server", "--quiet", "--address", addr, dir+"/data")
	c, err := minio.New(addr, &minio.Options{Creds: credentials.NewStaticV4(user, password, "")})
	require.NoError(t, err)
	await(t, func() bool { return c.MakeBucket(t.Context(), bucketName, minio.MakeBucketOptions{}) == nil })
	return server{addr, c}
}

func tierAt(addr string) map[string]string {
	return map[string]string{"messageStorePlugIn": config.TieredPlugIn, "objectStoreEndpoint": "http://" + addr,
		"objectStoreBucket": bucketName, "objectStoreAccessKey": user, "objectStoreSecretKey": password}
}

func await(t testing.TB, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitLimit); !done(); <-time.After(tick) {
		require.True(t, time.Now().Before(deadline), "waited in vain")
	}
}

// node is a broker's directory and a client of its port.
type node struct {
	*rig.Cluster
	dir, addr string
	port      int
	settings  map[string]string
	process   *rig.Server
}

func newNode(t testing.TB, settings ...map[string]string) *node {
	n := &node{Cluster: rig.New(t, client.Options{CallTimeout: waitLimit}), dir: t.TempDir(), port: freePort(t, -2, 1)}
	n.addr = rig.Local(n.port)
	n.settings = map[string]string{"brokerName": "broker-a", "brokerIP1": "127.0.0.1", "bindAddress": "127.0.0.1",
		"listenPort": fmt.Sprint(n.port), "storePathRootDir": n.dir + "/store", "storePathCommitLog": n.dir + "/log1",
		"mappedFileSizeCommitLog": fmt.Sprint(logFileBytes), "cleanResourceInterval": "200", "brokerFastFailureEnable": "false",
		"osPageCacheBusyTimeOutMills": "60000", "cleanFileForciblyEnable": "false"}
	maps.Copy(n.settings, rig.Merge(settings...))
	require.NoError(t, os.Mkdir(n.dir+"/conf", 0o755))
	require.NoError(t, os.WriteFile(n.dir+"/conf/broker.conf", rig.Properties(n.settings), 0o644))
	return n
}

// start runs Skylark with the settings file as it is. Java may have written it.
func (n *node) start() {
	n.process = n.run(rig.Server{Verbatim: true, Args: []string{"-c", n.dir + "/conf/broker.conf"}})
}

func (n *node) startJava() *rig.Server {
	return n.run(rig.Server{Kind: javaoracle.Version55, Namesrv: rig.Local(freePort(n)), Settings: n.settings})
}

func (n *node) run(s rig.Server) *rig.Server {
	s.Role, s.Dir, s.Port = "broker", n.dir, n.port
	started := n.Start(s)
	await(n, func() bool {
		_, err := n.Client.RuntimeInfo(n.Context(), n.addr)
		return err == nil
	})
	return started
}

func (n *node) info(key string) string {
	info, err := n.Client.RuntimeInfo(n.Context(), n.addr)
	require.NoError(n, err)
	return info[key]
}

func (n *node) number(key string) int64 {
	v, err := strconv.ParseInt(n.info(key), 10, 64)
	require.NoError(n, err)
	return v
}

func (n *node) createTopic(name string, attributes map[string]string) {
	require.NoError(n, n.Client.CreateTopic(n.Context(), n.addr, &body.TopicConfig{TopicName: name, ReadQueueNums: 4,
		WriteQueueNums: 4, Perm: 6, TopicFilterType: body.SingleTag, Attributes: attributes}))
}

func (n *node) trySend(topic string, queueID int32, key, value string) error {
	_, err := n.Client.Send(n.Context(), n.addr, &codec.SendMessageHeader{ProducerGroup: []byte("p"), Topic: []byte(topic),
		QueueID: queueID, DefaultTopic: []byte(codec.AutoCreateTopicKey), BornTimestamp: 1,
		Properties: codec.Field{Value: codec.AppendProperty(nil, codec.PropKeys, key)}}, []byte(value))
	return err
}

// valueAt is the body of the message with a queue offset.
func valueAt(offset int) string { return fmt.Sprintf("%01024d", offset) }

// fill sends the messages [from, to) of queue 0, with so many different keys.
func (n *node) fill(topic string, from, to, keys int) {
	for i := from; i < to; i++ {
		require.NoError(n, n.trySend(topic, 0, fmt.Sprint("k", i%keys), valueAt(i)))
	}
}

// roll ends the log file, and returns where the log ended before.
func (n *node) roll() int64 {
	end := n.number("commitLogMaxOffset")
	size, _ := strconv.Atoi(n.settings["mappedFileSizeCommitLog"])
	for range size/500000 + 1 {
		require.NoError(n, n.trySend(codec.BenchmarkTopic, 0, "k", strings.Repeat("x", 500000)))
	}
	return end
}

func (n *node) logFiles() []string {
	files, err := filepath.Glob(n.dir + "/log?/0*")
	require.NoError(n, err)
	return files
}

func (n *node) askToExpire() {
	for _, file := range n.logFiles() {
		_ = os.Chtimes(file, time.Unix(1, 0), time.Unix(1, 0)) // it may just have been deleted
	}
	_, err := n.Client.Do(n.Context(), n.addr, codec.NewRequest(codec.ReqDeleteExpiredCommitLog))
	require.NoError(n, err)
}

// expire waits until all that was sent has left the log.
func (n *node) expire() {
	end := n.roll()
	await(n, func() bool {
		n.askToExpire()
		return n.number("commitLogMinOffset") >= end
	})
}

func (n *node) pull(topic string, queueID int32, at codec.QueueOffset) (*client.PullResult, error) {
	return n.Client.Pull(n.Context(), n.addr, client.PullRequest{Group: "g", Topic: topic, QueueID: queueID, QueueOffset: at,
		MaxMsgNums: int32(*batch)})
}

// offsets reads queue 0 and checks each body. As a consumer does, it repeats a pull that fails.
func (n *node) offsets(topic string) (offsets []int) {
	for r := (&client.PullResult{MaxOffset: 1}); r.NextBeginOffset < r.MaxOffset; {
		at := r.NextBeginOffset
		await(n, func() bool {
			r, _ = n.pull(topic, 0, at)
			return r != nil && r.NextBeginOffset > at
		})
		require.NoError(n, client.EachRecord(r.Body, func(rec *codec.Record) error {
			require.Equal(n, valueAt(int(rec.QueueOffset)), string(rec.Body))
			offsets = append(offsets, int(rec.QueueOffset))
			return nil
		}))
	}
	return offsets
}

func (n *node) requireFound(topic, key string, offset int) {
	req := codec.NewRequest(codec.ReqQueryMessage)
	codec.EncodeHeader(req, &codec.QueryMessageRequestHeader{Topic: topic, Key: key, MaxNum: 8, EndTimestamp: math.MaxInt64})
	await(n, func() bool {
		answer, err := n.Client.Do(n.Context(), n.addr, req)
		return err == nil && strings.Contains(string(answer.Body), valueAt(offset))
	})
}

func sequence(from, to int) (list []int) {
	for i := from; i < to; i++ {
		list = append(list, i)
	}
	return list
}
