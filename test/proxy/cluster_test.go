//go:build interop

package proxy

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

const (
	brokerName = "a"
	queues     = 4
	patience   = 2 * time.Minute
	tick       = 20 * time.Millisecond
)

// cluster is a name server, a controller, two replicas and two proxies.
type cluster struct {
	*testing.T
	admin      *client.Client
	processes  map[string]*launch.Process // by address
	namesrv    string
	controller string
	brokers    []string
	proxies    []string
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, admin: client.New(client.Options{}), processes: map[string]*launch.Process{}}
	t.Cleanup(func() { _ = c.admin.Close() })
	c.namesrv = c.start("namesrv listenPort=PORT kvConfigPath=DIR/kv.json")
	c.controller = c.start(`controller controllerDLegerGroup=g controllerDLegerPeers=n0-127.0.0.1:PORT
		controllerDLegerSelfId=n0 controllerStorePath=DIR/controller`)
	for range 2 {
		c.brokers = append(c.brokers, c.start(`broker listenPort=PORT storePathRootDir=DIR/store brokerIP1=127.0.0.1
			brokerIP2=127.0.0.1 enableControllerMode=true allAckInSyncStateSet=true mappedFileSizeCommitLog=16777216
			maxHashSlotNum=10000 maxIndexNum=400000 controllerHeartBeatTimeoutMills=10000 haMaxTimeSlaveNotCatchup=15000
			brokerName=`+brokerName+" controllerAddr="+c.controller+" -n "+c.namesrv))
		c.proxies = append(c.proxies,
			c.start("proxy grpcServerPort=PORT remotingListenPort=0 minInvisibleTimeMillsForRecv=1000 -n "+c.namesrv))
	}
	return c
}

// start runs a server, with a free port for PORT and a new directory for DIR, and returns its address.
func (c *cluster) start(command string) string {
	port, err := freeport.Find(-2, 1)
	require.NoError(c, err)
	dir, addr := c.TempDir(), rig.Local(port)
	args := strings.Fields(strings.NewReplacer("PORT", fmt.Sprint(port), "DIR", dir).Replace(command))
	p, err := launch.Start(filepath.Join(dir, "log"), rig.Binary(c), append(args, "bindAddress=127.0.0.1")...)
	require.NoError(c, err)
	c.Cleanup(func() {
		require.NoError(c, p.Kill())
		if c.Failed() {
			c.Logf("%s at %s:\n%s", args[0], addr, p.Tail())
		}
	})
	require.NoError(c, p.AwaitPort(c.Context(), addr))
	c.processes[addr] = p
	return addr
}

// master waits until both replicas are in sync.
func (c *cluster) master() (addr string) {
	require.Eventually(c, func() bool {
		req := codec.NewRequest(codec.ReqControllerGetSyncStateData)
		req.Body = []byte(`["` + brokerName + `"]`)
		var all body.BrokerReplicasInfo
		resp, err := c.admin.Do(c.Context(), c.controller, req)
		if err == nil && body.Decode(resp.Body, &all) == nil {
			if info := all.ReplicasInfoTable[brokerName]; info != nil && len(info.InSyncReplicas) == 2 {
				addr = info.MasterAddress
			}
		}
		return addr != ""
	}, patience, tick)
	return addr
}

// create makes a topic and a group that are named after their message type.
func (c *cluster) create(name string) {
	var topic body.TopicConfig
	topic.SetDefaults()
	topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = name, queues, queues
	topic.Attributes = map[string]string{"message.type": name, "trace.enable": "true"}
	group := body.NewSubscriptionGroupConfig(name)
	group.ConsumeMessageOrderly = name == "FIFO"
	master := c.master()
	require.NoError(c, c.admin.CreateGroup(c.Context(), master, group))
	require.NoError(c, c.admin.CreateTopic(c.Context(), master, &topic))
	for id := range int32(queues) {
		require.NoError(c, c.admin.CommitOffset(c.Context(), master, name, name, id, 0))
	}
	for _, addr := range c.brokers { // a slave copies offsets every few seconds
		require.Eventually(c, func() bool {
			resp, err := c.admin.Do(c.Context(), addr, codec.NewRequest(codec.ReqGetAllConsumerOffset))
			return err == nil && strings.Contains(string(resp.Body), name+"@"+name)
		}, patience, tick)
	}
}
