package pop_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// SDKs repeat the request until it succeeds, and a FIFO push consumer of Java waits for that.
func TestGRPCConsumerCanGiveUpAMessageThatWasDeleted(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			disk := vfs.NewMem()
			b := Start(t, WithGRPC(t, Setup{FS: disk, Conf: WaitingConf + "cleanFileForciblyEnable=true\n"}))
			b.CreateTopic("T", 1, 6)
			b.CreateTopic("filler", 1, 6)
			b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) {
				g.ConsumeMessageOrderly, g.Attributes = true, map[string]string{"+order.scope": scope}
			})
			c := b.SDK(InGroupG)
			c.Send("poison", nil)
			open := c.Receive(1, nil)[0]
			b.FillFiles("filler", 2)
			c.Send("next", nil)
			b.WaitQueue("T", 0, 2)
			disk.SetUsage(&vfs.DiskUsage{UsedRatio: 0.87})
			b.Eventually(func() bool { b.Store().DeleteExpiredFiles(); return b.Store().MinOffset("T", 0) == 1 })
			disk.SetUsage(nil)

			require.NoError(t, c.GiveUp(open.SystemProperties.GetReceiptHandle()))
			require.Equal(t, "next", string(c.Receive(1, nil)[0].Body))
		})
	}
}
