//go:build interop

package mirror

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

var (
	flagPort = flag.Int("port", 23400, "first of 100 ports")
	flagKeep = flag.String("keep", "", "directory for stores and logs; they stay there")
)

func TestMain(m *testing.M) {
	rig.QuickJVMs()
	m.Run()
}

const (
	skylark        = rig.Skylark
	user, password = "mirror-user", "hush-hush-1234"
	timeout        = 75 * time.Second
	// longWait is the third delay level. A promotion falls into it.
	longWait = 30 * time.Second
)

type props = map[string]string

// Java checks a transaction again while its outcome waits in a batch, so commonProps keeps batches short.
var commonProps = props{"brokerName": "broker-a", "mappedFileSizeCommitLog": "8388608",
	"mappedFileSizeConsumeQueue": "60000", "maxHashSlotNum": "1000", "maxIndexNum": "40000", "diskMaxUsedSpaceRatio": "95",
	"messageDelayLevel": "1s 5s 30s", "transactionTimeOut": "3000", "transactionCheckInterval": "2000",
	"transactionCheckMax": "1000", "transactionOpBatchInterval": "200"}

// eventually waits until f has no objection.
func eventually(t testing.TB, what string, f func(c *assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, f, timeout, 200*time.Millisecond, what)
	t.Log(time.Now().Format(time.TimeOnly), what)
}

// site is a name server and its brokers. The methods that need a master expect one broker group.
type site struct {
	*rig.Cluster
	kind    string // skylark, or a version of Java
	binary  string // of an earlier release
	dir     string
	port    int
	props   []props
	namesrv *launch.Process
	brokers []*launch.Process
	tls     props // of all servers

	localProxy bool // the broker serves gRPC
}

var clientOptions = client.Options{CallTimeout: 10 * time.Second,
	Credentials: client.Credentials{AccessKey: user, SecretKey: password}}

func newSite(t *testing.T, kind, dir string, port int) *site {
	c := rig.New(t, clientOptions)
	c.Namesrv, c.Timeout, c.Secrets = rig.Local(port), timeout, password+"|"+copierPassword+"|PRIVATE KEY"
	return &site{Cluster: c, kind: kind, dir: dir, port: port}
}

func newClient(t testing.TB, handler func(*client.Conn, *codec.Command) *codec.Command) *client.Client {
	o := clientOptions
	o.Handler = handler
	c := client.New(o)
	t.Cleanup(func() { c.Close() })
	return c
}

func (s *site) brokerPort(i int) int { return s.port + 10*(i+1) }

// quorum gives the settings of a DLedger group, of which Skylark makes a quorum.
func (s *site) quorum() (list []props) {
	var peers []string
	for i := range 3 {
		peers = append(peers, fmt.Sprintf("n%d-%s", i, rig.Local(s.brokerPort(i)+3)))
	}
	for i := range peers {
		list = append(list, props{"enableDLegerCommitLog": "true", "dLegerGroup": "g",
			"dLegerPeers": strings.Join(peers, ";"), "dLegerSelfId": fmt.Sprint("n", i)})
	}
	return list
}

// start runs a broker for each set of settings, and waits until the group takes sends.
func (s *site) start(list ...props) {
	s.props, s.brokers = list, make([]*launch.Process, len(list))
	var err error
	s.namesrv, err = s.launch(rig.Server{Role: "namesrv", Dir: s.dir, Port: s.port})
	require.NoError(s, err)
	var g errgroup.Group
	for i := range list {
		g.Go(func() error { return s.startBroker(i) })
	}
	require.NoError(s, g.Wait())
	s.awaitMaster()
}

func (s *site) startBroker(i int) (err error) {
	b := rig.Server{Role: "broker", Dir: fmt.Sprint(s.dir, "/n", i), Port: s.brokerPort(i),
		Settings: rig.Merge(commonProps, s.props[i])}
	if s.localProxy {
		b.Args = []string{"--enable-proxy", fmt.Sprint("grpcServerPort=", s.port+1)}
	}
	s.brokers[i], err = s.launch(b)
	return err
}

func (s *site) launch(server rig.Server) (*launch.Process, error) {
	server.Kind, server.Binary, server.Settings = s.kind, s.binary, rig.Merge(server.Settings, s.tls)
	if s.kind != skylark {
		server.HeapMiB, server.JVMFlags = 256, []string{"-Ddledger.disk.ratio.check=0.99"}
		accounts := fmt.Appendf(nil, "accounts:\n- accessKey: %s\n  secretKey: %s\n  admin: true\n", user, password)
		assert.NoError(s, os.MkdirAll(server.Dir+"/conf", 0o755))
		assert.NoError(s, os.WriteFile(server.Dir+"/conf/plain_acl.yml", accounts, 0o644))
	}
	err := s.Spawn(&server)
	return server.Process, err
}

// route returns the master of a topic, or "" if there is none or the topic lacks a permission.
func (s *site) route(topic string, writing bool) string {
	r, err := client.NewNameServers(s.Client, []string{s.Namesrv}).Route(s.Context(), topic)
	if err != nil || len(r.BrokerDatas) == 0 || writing && len(client.WriteQueues(r)) == 0 {
		return ""
	}
	return r.BrokerDatas[0].MasterAddr()
}

func (s *site) master() string { return s.route("BenchmarkTest", false) }

func (s *site) awaitMaster() {
	eventually(s, filepath.Base(s.dir)+" has a master", func(c *assert.CollectT) {
		_, err := s.send(s.master(), "BenchmarkTest", 0, "probe", nil)
		require.NoError(c, err)
		if s.kind == javaoracle.Version49 { // it throws until it has sampled its statistics, a second after its start
			_, err = s.Client.RuntimeInfo(s.Context(), s.master())
			require.NoError(c, err)
		}
	})
}

// failOver kills the master, and starts it again when another has taken over.
func (s *site) failOver() {
	master, err := netip.ParseAddrPort(s.master())
	require.NoError(s, err)
	i := (int(master.Port())-s.port)/10 - 1
	require.NoError(s, s.brokers[i].Kill())
	s.awaitMaster()
	if s.kind == skylark { // Java's group goes on with two, which saves a start
		require.NoError(s, s.startBroker(i))
	}
}

func (s *site) destroy() {
	for _, p := range append(s.brokers, s.namesrv) {
		if p != nil {
			assert.NoError(s, p.Kill())
		}
	}
}

// send fails unless the answer is SEND_OK.
func (s *site) send(addr, topic string, queue int32, text string, more props) (*client.SendResult, error) {
	if addr == "" {
		return nil, errors.New("no route")
	}
	p := props{codec.PropUniqKey: rand.Text(), codec.PropKeys: text, "colour": "grün"}
	maps.Copy(p, more)
	h := &codec.SendMessageHeader{ProducerGroup: []byte(producerGroup), Topic: []byte(topic), QueueID: queue,
		BornTimestamp: time.Now().UnixMilli(), Properties: codec.Field{Value: codec.EncodeProperties(p)}}
	if p[codec.PropTransactionPrepared] != "" {
		h.SysFlag = codec.SysFlagTransactionPrepared
	}
	r, err := s.Client.Send(s.Context(), addr, h, []byte(text))
	if err == nil && r.Code != codec.RespSuccess {
		err = fmt.Errorf("the send has the code %d", r.Code)
	}
	return r, err
}

func (s *site) mustSend(topic, text string, more props) *client.SendResult {
	r, err := s.send(s.master(), topic, 0, text, more)
	require.NoError(s, err, text)
	return r
}

func request(code int, header any) *codec.Command {
	req := codec.NewRequest(code)
	codec.EncodeHeader(req, header)
	return req
}

func (s *site) do(code int, header any) {
	_, err := s.Client.Do(s.Context(), s.master(), request(code, header))
	require.NoError(s, err)
}

// read returns the records of a queue without their place in the log.
func (s *site) read(t require.TestingT, topic string, queue int32) (list []codec.Record) {
	for addr, at := s.master(), codec.QueueOffset(0); ; {
		res, err := s.Client.Pull(s.Context(), addr, client.PullRequest{Group: codec.ToolsConsumerGroup, Topic: topic,
			QueueID: queue, QueueOffset: at, MaxMsgNums: 1024})
		require.NoError(t, err)
		require.NoError(t, client.EachRecord(res.Body, func(r *codec.Record) error {
			r.PhyOffset, r.StoreHost, r.PreparedTransactionOffset = 0, netip.AddrPort{}, 0
			list = append(list, *r)
			return nil
		}))
		if res.NextBeginOffset <= at {
			return list
		}
		at = res.NextBeginOffset
	}
}

// texts returns the bodies in the first queue of a topic.
func (s *site) texts(t require.TestingT, topic string) (list []string) {
	for _, r := range s.read(t, topic, 0) {
		list = append(list, string(r.Body))
	}
	return list
}

func (s *site) offset(t require.TestingT, group, topic string, queue int32) codec.QueueOffset {
	at, err := s.Client.ConsumerOffset(s.Context(), s.master(), group, topic, queue)
	require.NoError(t, err)
	return at
}

// awaitSearch gives a mirror the usual timeout to drain, and then for each topic of its final search for removed queues.
func (s *site) awaitSearch(mirror string) {
	status := "mirror status " + mirror
	s.AwaitAdmin(status, "state: +(finished|unproven)")
	left := func() string { return regexp.MustCompile(`\d+ topics? left`).FindString(s.Admin(status)) }
	for before := left(); before != ""; before = left() {
		eventually(s, "one more topic is searched", func(c *assert.CollectT) {
			out, err := s.TryAdmin(status)
			require.NoError(c, err)
			require.NotContains(c, out, before)
		})
	}
}
