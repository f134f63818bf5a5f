//go:build interop && linux

package failover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/testcert"
	"skylark/test/internal/rig"
)

const (
	brokerName = "group-a"
	topic      = "T"
	queues     = 4

	namesrvPort    = 9876
	controllerPort = 9878
	brokerPort     = 10911
)

// shape is how many of what a cluster has, whether its brokers work as a quorum, and whether they bear silence as long as
// Java's.
type shape struct {
	controllers, brokers int
	quorum, patient      bool
	secure               bool   // TLS, mutual TLS and access control
	binary               string // of an earlier release, with which the servers begin
}

func (s shape) String() string {
	name := fmt.Sprintf("%d-controllers-%d-brokers", s.controllers, s.brokers)
	if s.quorum {
		name += "-quorum"
	}
	if s.patient {
		name += "-patient"
	}
	return name
}

// patientSettings are Java's defaults; with ours no fault takes more than three seconds.
var patientSettings = map[string]string{"controllerHeartBeatTimeoutMills": "10000", "haMaxTimeSlaveNotCatchup": "15000"}

// cluster is a name server, controllers and the brokers of one broker name, each in its namespace or on three hosts.
type cluster struct {
	*rig.Cluster // set by connect; its client is on the router, which no fault cuts off

	sendPause time.Duration // of Lanes.java, unless 0

	t           *testing.T
	ctx         context.Context
	dir         string
	name        string // of the broker group
	kind        string
	shape       shape
	net         *network
	namesrv     *server
	controllers []*server
	brokers     []*server // of id 1, 2, ...
	load        *netNode  // where clients are
	ns          *client.NameServers
	authority   *testcert.Cert
	hosts       []*host      // only in the layout of the production guide
	http        *http.Client // for those hosts
}

// newEmptyCluster has a directory, and a network with the node of the clients.
func newEmptyCluster(t *testing.T, kind string, sh shape) *cluster {
	c := &cluster{t: t, ctx: context.Background(), dir: rig.Scratch(t, *flagKeep), kind: kind, shape: sh, net: newNetwork(t)}
	c.load = c.net.node(t, "clients")
	return c
}

// connect makes the test's own client, which soon gives up asking a server that is stopped or cut off.
func (c *cluster) connect(o client.Options) {
	c.Cluster = rig.New(c.t, o)
	c.AskTimeout = 500 * time.Millisecond
}

// newCluster starts everything and waits until the group is whole.
func newCluster(t *testing.T, kind string, sh shape) *cluster {
	t.Helper()
	c := newEmptyCluster(t, kind, sh)
	c.name = brokerName
	c.authority = testcert.NewAuthority(t)
	o := client.Options{CallTimeout: 2 * time.Second, ConnectTimeout: time.Second}
	if sh.secure {
		o.TLS, o.Credentials = c.authority.Issue(t).Client(), administrator
	}
	c.connect(o)
	c.namesrv = c.server("namesrv", "namesrv", namesrvPort, 0)
	c.ns = client.NewNameServers(c.Client, []string{c.namesrv.addr()})
	var peers, addrs []string
	for i := range sh.controllers {
		s := c.server(fmt.Sprint("controller-", i+1), "controller", controllerPort, i+1)
		c.controllers = append(c.controllers, s)
		peers, addrs = append(peers, fmt.Sprintf("n%d-%s", i, s.addr())), append(addrs, s.addr())
	}
	for i, s := range c.controllers {
		s.props["controllerDLegerPeers"], s.props["controllerDLegerSelfId"] = strings.Join(peers, ";"), fmt.Sprint("n", i)
	}
	for i := range sh.brokers {
		s := c.server(fmt.Sprint("broker-", i+1), "broker", brokerPort, i+1)
		s.props["controllerAddr"] = strings.Join(addrs, ";")
		require.NoError(t, s.disk().mount(diskBytes))
		t.Cleanup(func() { _ = s.disk().unmount() })
		c.brokers = append(c.brokers, s)
	}
	t.Cleanup(func() { c.end(slices.Concat(c.brokers, c.controllers, []*server{c.namesrv})) })
	c.begin()
	return c
}

// server describes one; its settings are the defaults but for sizes, addresses and what makes an acknowledgement safe.
func (c *cluster) server(name, role string, port, id int) *server {
	s := &server{c: c, name: name, role: role, kind: c.kind, node: c.net.node(c.t, name), id: id, port: port,
		dir: filepath.Join(c.dir, name), binary: cmp.Or(c.shape.binary, os.Getenv(envBinary))}
	require.NoError(c.t, os.MkdirAll(s.dir, 0o755))
	switch role {
	case "namesrv":
		s.props = map[string]string{"listenPort": fmt.Sprint(port), "kvConfigPath": s.dir + "/kv.json",
			"configStorePath": s.dir + "/namesrv.properties"}
	case "controller":
		s.props = map[string]string{"controllerDLegerGroup": "g", "controllerStorePath": s.dir + "/controller"}
	default:
		s.props = maps.Clone(brokerSettings)
		if c.shape.quorum {
			delete(s.props, "allAckInSyncStateSet")
			s.props["haAckRule"], s.props["totalReplicas"] = "majority", fmt.Sprint(c.shape.brokers)
		}
		if c.shape.patient {
			maps.Copy(s.props, patientSettings)
		}
		maps.Copy(s.props, settingsOf(*flagConf, ";"))
		if *flagMixed && id%2 == 0 {
			s.kind = java
		}
		if s.kind == ours {
			maps.Copy(s.props, map[string]string{"listenPort": fmt.Sprint(port), "brokerIP1": s.node.ip(),
				"brokerIP2": s.node.ip(), "namesrvAddr": c.namesrv.addr(), "storePathRootDir": s.dir + "/store"})
		}
	}
	if c.shape.secure {
		c.secure(s)
	}
	return s
}

// brokerSettings have every replica of the SyncStateSet acknowledge. Files are small, so that they roll and disks can be
// small; nothing is deleted.
var brokerSettings = map[string]string{
	"brokerClusterName": "DefaultCluster", "brokerName": brokerName, "enableControllerMode": "true",
	"allAckInSyncStateSet": "true", "inSyncReplicas": "2", "minInSyncReplicas": "1",
	"mappedFileSizeCommitLog": "4194304", "mappedFileSizeConsumeQueue": "60000", "maxHashSlotNum": "1000",
	"maxIndexNum": "4000", "traceTopicEnable": "false", "autoCreateTopicEnable": "false",
	"fileReservedTime": "240", "cleanFileForciblyEnable": "false", "diskMaxUsedSpaceRatio": "98", "slaveReadEnable": "true",
}

// begin starts the servers one after the other, so that ids are given in order, and makes the topic.
func (c *cluster) begin() {
	t := c.t
	require.NoError(t, c.namesrv.start())
	started := make(chan error, len(c.controllers)) // a Java controller listens only with its group
	for _, s := range c.controllers {
		go func() { started <- s.start() }()
	}
	for range c.controllers {
		require.NoError(t, <-started)
	}
	c.AwaitWithin(readyTimeout, "a controller leads", func() bool { return c.leader() != nil })
	for i, s := range c.brokers {
		require.NoError(t, s.start())
		c.AwaitWithin(readyTimeout, fmt.Sprintf("%s is in the group", s), func() bool { return c.whole(i + 1) })
	}
	var config body.TopicConfig
	config.SetDefaults()
	config.TopicName, config.ReadQueueNums, config.WriteQueueNums = topic, queues, queues
	m := c.master().addr()
	c.AwaitWithin(readyTimeout, "the topic", func() bool { return c.Client.CreateTopic(c.ctx, m, &config) == nil })
	for _, g := range []string{goGroup, grpcGroup, javaGroup} {
		require.NoError(t, c.Client.CreateGroup(c.ctx, m, body.NewSubscriptionGroupConfig(g)))
	}
	for _, s := range c.brokers {
		c.AwaitWithin(readyTimeout, fmt.Sprintf("%s has the topic and groups", s), func() bool {
			_, err := c.Client.TopicConfig(c.ctx, s.addr(), topic)
			if err == nil {
				_, err = c.Client.GroupConfig(c.ctx, s.addr(), javaGroup)
			}
			return err == nil
		})
	}
}

// end kills servers, and shows the logs of a test that failed.
func (c *cluster) end(servers []*server) {
	for _, s := range servers {
		if s.p == nil {
			continue
		}
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", s, s.p.Tail())
			s.autopsy()
		}
		_ = s.signal(syscall.SIGCONT) // a killed one is gone anyway
		_ = s.p.Kill()
	}
}

// ask calls a server with a short timeout.
func (c *cluster) ask(addr string, code int, data string) (*codec.Command, error) {
	req := codec.NewRequest(code)
	if data != "" {
		req.Body = []byte(data)
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.AskTimeout)
	defer cancel()
	return c.Client.Do(ctx, addr, req)
}

// leader is the controller that says itself that it leads.
func (c *cluster) leader() *server {
	for _, s := range c.controllers {
		if !s.alive {
			continue
		}
		a, err := c.ask(s.addr(), codec.ReqControllerGetMetadataInfo, "")
		if err != nil {
			continue
		}
		var h codec.GetMetadataResponseHeader
		if codec.DecodeHeader(a, &h) == nil && h.ControllerLeaderAddress == s.addr() {
			return s
		}
	}
	return nil
}

// info is what the controllers' leader knows of the group, nil if it does not.
func (c *cluster) info() *body.ReplicasInfo {
	leader := c.leader()
	if leader == nil {
		return nil
	}
	return c.Replicas(leader.addr(), c.name)
}

// whole tells whether n brokers are in sync, one is master, and clients are told so.
func (c *cluster) whole(n int) bool {
	info := c.info()
	m := c.masterIn(info)
	return m != nil && len(info.InSyncReplicas) == n && c.route() == m.addr()
}

// masterIn finds the master by its address, since a broker gets a new id with a new disk.
func (c *cluster) masterIn(info *body.ReplicasInfo) *server {
	for _, s := range c.brokers {
		if info != nil && info.MasterBrokerID != nil && *info.MasterBrokerID > 0 && info.MasterAddress == s.addr() {
			return s
		}
	}
	return nil
}

// inSyncID is the newest id under which a broker is in the SyncStateSet.
func (c *cluster) inSyncID(s *server) (id int64, ok bool) {
	if info := c.info(); info != nil {
		for _, r := range info.InSyncReplicas {
			if r.BrokerAddress == s.addr() {
				id = max(id, r.BrokerID)
			}
		}
	}
	return id, id > 0
}

// route is the master that the name server tells clients of.
func (c *cluster) route() string {
	ctx, cancel := context.WithTimeout(c.ctx, c.AskTimeout)
	defer cancel()
	info, err := c.ns.ClusterInfo(ctx)
	if err != nil {
		return ""
	}
	return client.Masters(info)[c.name]
}

// master is the broker that the controllers take for the master; there is one.
func (c *cluster) master() *server {
	var m *server
	c.AwaitWithin(readyTimeout, "a master", func() bool {
		m = c.masterIn(c.info())
		return m != nil
	})
	return m
}

// epoch is the master's epoch, which every election raises.
func (c *cluster) epoch() int {
	epoch := 0
	c.AwaitWithin(readyTimeout, "an epoch", func() bool {
		info := c.info()
		if info == nil || info.MasterEpoch == nil {
			return false
		}
		epoch = int(*info.MasterEpoch)
		return true
	})
	return epoch
}

// hasJavaBroker tells whether tables are copied beside the log, so a failover may lose changes.
func (c *cluster) hasJavaBroker() bool {
	return slices.ContainsFunc(c.brokers, func(s *server) bool { return s.kind == java })
}

// slaves are the brokers that are not master.
func (c *cluster) slaves() []*server {
	m := c.master()
	return slices.DeleteFunc(slices.Clone(c.brokers), func(s *server) bool { return s == m })
}
