package messaging_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/vfs"
)

// The MQTT gateway names light queues after topic filters, and light groups after client ids.
var (
	lightNames = []string{"%LMQ%sensors%+%", "%LMQ%sensors%#%", "%LMQ%%p2p%GID@@@7%", "%LMQ%$SYS%a.b$c", "%LMQ%温度 \"1\"\\",
		"%LMQ%..", fmt.Sprintf("%%LMQ%%%0200d", 1)}
	lightGroups = []string{"g", "%LMQ%GID@@@7.a:b"}
)

func fillLightQueues(b *Instance) {
	for i, name := range lightNames {
		for range 2 {
			b.MustSend("T", 0, "INNER_MULTI_DISPATCH\x01"+name, fmt.Sprint(i))
		}
		b.WaitQueue(name, 0, 2)
		for _, group := range lightGroups {
			require.Zero(b.T, b.Do(PullRequest(group, name, 0, 0, 0)).Code, name)
			b.Commit(group, name, 0, 1)
		}
	}
}

func requireLightQueues(b *Instance) {
	for i, name := range lightNames {
		for _, group := range lightGroups {
			require.EqualValues(b.T, 1, b.Committed(group, name), "%s of %s", group, name)
			require.Equal(b.T, []string{fmt.Sprint(i)}, Bodies(b.T, b.Do(PullRequest(group, name, 0, 1, 0))), name)
		}
	}
}

func TestLightNamesAreServedOverRestarts(t *testing.T) {
	for _, queues := range []string{"default", "defaultRocksDB"} {
		b := Start(t, Setup{FS: vfs.NewMem(), Conf: lmqConf + "storeType=" + queues + "\n"})
		fillLightQueues(b)
		b = b.Restart()
		requireLightQueues(b)
		requireLightQueues(b.Kill())
	}
}

func TestLightNamesAreReplicated(t *testing.T) {
	p := StartClassicPair(t, "", lmqConf)
	fillLightQueues(p.Master)
	p.AwaitState()
	p.Slave.Eventually(func() bool { return p.Slave.Committed(lightGroups[1], lightNames[len(lightNames)-1]) == 1 })
	requireLightQueues(p.Slave)
}

func TestLightNamesArePopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, lmqConf+"reviveInterval=100\n")
		fillLightQueues(b)
		each := func(f func(group, name string)) {
			for _, name := range lightNames {
				for _, group := range lightGroups {
					f(group, name)
				}
			}
		}
		each(func(group, name string) { require.Len(t, Bodies(t, b.PopAs(group, name)), 1, name) })
		b = b.Restart()
		each(func(group, name string) { require.Empty(t, b.PopAs(group, name).Body, name) })
		Elapse(time.Minute)
		each(func(group, name string) {
			again := b.PopAs(group, name)
			require.Len(t, Bodies(t, again), 1, "%s of %s", group, name)
			var h codec.PopMessageResponseHeader
			require.NoError(t, codec.DecodeHeader(again, &h))
			require.Equal(t, "1 0 0", h.StartOffsetInfo, name)
			r := pop.Receipt{PopTime: h.PopTime, Invisible: h.InvisibleTime, ReviveQID: h.ReviveQID, Flag: pop.RetryTopicV1,
				Broker: "broker-a"}
			b.MustCall(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: group,
				Topic: codec.PopRetryTopicV1(name, group), QueueID: r.QueueID, ExtraInfo: r.String(), Offset: r.Offset}, nil)
		})
		Elapse(2 * time.Minute)
		each(func(group, name string) { require.Empty(t, b.PopAs(group, name).Body, name) })
	})
}

func TestLightNamesStayInTheStore(t *testing.T) {
	fs := vfs.NewMem()
	b := Start(t, Setup{FS: fs, Conf: lmqConf})
	for _, name := range []string{"%LMQ%/../../../out", "%LMQ%a\x00", fmt.Sprintf("%%LMQ%%%0300d", 1)} {
		require.Equal(t, codec.RespMessageIllegal, b.Send("T", 0, "INNER_MULTI_DISPATCH\x01"+name, []byte("m")).Code)
		require.Equal(t, codec.RespTopicNotExist, b.Do(PullRequest("g", name, 0, 0, 0)).Code)
		require.NotZero(t, b.Send(name, 0, "", []byte("m")).Code)
		_, err := b.Topics.CreatePopRetry(codec.PopRetryTopicV1("T", name))
		require.Error(t, err)
	}
	names, err := fs.List("/")
	require.NoError(t, err)
	require.Equal(t, []string{"data"}, names)
}
