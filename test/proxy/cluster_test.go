//go:build interop

package proxy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/test/internal/rig"
)

const (
	brokerName = "a"
	queues     = 4
	waitLimit  = 2 * time.Minute
	tick       = 20 * time.Millisecond
)

// site is a name server, a controller, two replicas and two proxies.
type site struct {
	*rig.Cluster
	processes  map[string]*rig.Server // by address
	controller string
	brokers    []string
	proxies    []string
}

func newSite(t *testing.T) *site {
	c := &site{Cluster: rig.New(t, client.Options{}), processes: map[string]*rig.Server{}}
	start := func(role, settings string) string {
		s := c.Start(rig.Server{Role: role, Settings: rig.Parse(settings)})
		c.processes[s.Addr()] = s
		return s.Addr()
	}
	c.Namesrv, c.controller = start("namesrv", ""), start("controller", "")
	for range 2 {
		c.brokers = append(c.brokers, start("broker", `enableControllerMode=true allAckInSyncStateSet=true
			mappedFileSizeCommitLog=16777216 maxHashSlotNum=10000 maxIndexNum=400000 controllerHeartBeatTimeoutMills=10000
			haMaxTimeSlaveNotCatchup=15000 brokerName=`+brokerName+" controllerAddr="+c.controller))
		c.proxies = append(c.proxies, start("proxy", "minInvisibleTimeMillsForRecv=1000"))
	}
	return c
}

// master waits until both replicas are in sync.
func (c *site) master() string { return c.AwaitInSync(c.controller, brokerName, 2) }

// create makes a topic and a group that are named after their message type.
func (c *site) create(name string) {
	var topic body.TopicConfig
	topic.SetDefaults()
	topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = name, queues, queues
	topic.Attributes = map[string]string{"message.type": name, "trace.enable": "true"}
	group := body.NewSubscriptionGroupConfig(name)
	group.ConsumeMessageOrderly = name == "FIFO"
	master := c.master()
	require.NoError(c, c.Client.CreateGroup(c.Context(), master, group))
	require.NoError(c, c.Client.CreateTopic(c.Context(), master, &topic))
	for id := range int32(queues) {
		require.NoError(c, c.Client.CommitOffset(c.Context(), master, name, name, id, 0))
	}
	for _, addr := range c.brokers { // a slave copies offsets every few seconds
		require.Eventually(c, func() bool {
			resp, err := c.Client.Do(c.Context(), addr, codec.NewRequest(codec.ReqGetAllConsumerOffset))
			return err == nil && strings.Contains(string(resp.Body), name+"@"+name)
		}, waitLimit, tick)
	}
}
