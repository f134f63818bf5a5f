package pop_test

import (
	"testing"
	"time"

	. "skylark/broker/internal/brokertest"
)

// The order file is saved while the messages are open. Only a queue's first ack is noted with its batch, and later ones in
// order with the offset alone.
func TestAcknowledgedBatchBlocksNoQueueAfterAKill(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		for _, pause := range []time.Duration{0, 6 * time.Second} {
			t.Run(scope+" "+pause.String(), func(t *testing.T) {
				withOrderByKey(t, "", func(t *testing.T, b *Instance) {
					b.SetOrderScope("queue")
					b.SendKeyed("a:earlier", "a:first", "a:second")
					ackEach(b, expectOrdered(b, 1, "earlier"))
					Elapse(pause)
					batch := expectOrdered(b, 32, "first", "second")
					b.SetOrderScope(scope)
					Elapse(6 * time.Second)
					ackEach(b, batch)
					b = b.Kill()
					b.SendKeyed("a:next")
					expectOrdered(b, 32, "next")
				})
			})
		}
	}
}
