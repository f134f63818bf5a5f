package messaging_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// Its process stands still after its first answer, and then it pulls before it sends the heartbeat that is overdue.
func TestSlowBroadcasterThatHasAnsweredIsAwaitedWithoutAHeartbeat(t *testing.T) {
	runSlowJava(t, "lite", func(c *slowJava) {
		c.lite, c.delay = true, 1200*time.Millisecond
		c.send("first")
		c.AskEnd()
		require.Equal(c.t, codec.RespSubscriptionNotExist, c.Do(c.request(0, 3)).Code)
		Elapse(time.Minute)
		c.AskEnd()
		c.read(3)
	}, "first")
}

func TestRestartedLiteBroadcasterSkipsNothingWhileItsHeartbeatIsOverdue(t *testing.T) {
	runLite(t, "idle queue", body.Broadcasting, func(c *liteConsumer) {
		c.read()
		c.Conn.Close()
		c.send()
		Elapse(3 * time.Minute)
		c.next, c.created = -1, time.Now().UnixMilli()
		c.connect(c.b)
		c.pull()
		Elapse(time.Minute)
	}, "first")
}
