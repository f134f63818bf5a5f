package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec/body"
)

// It stops before broker-b returns, so its offset file has none of broker-b's queues.
func TestBroadcasterThatBeginsWhileABrokerIsAwayMissesNothingThere(t *testing.T) {
	for name, away := range absences {
		for topic, with := range map[string]func(*testing.T, func(*fleet)){"empty": withEmptyTopic, "old": withOldTopic} {
			t.Run(name+", "+topic, func(t *testing.T) {
				with(t, func(f *fleet) {
					away(f, func() {
						p := f.broadcaster("c", body.ConsumePassively).Peer
						pullOne(p, "T", 0)
						p.Close()
						Elapse(10 * time.Second)
					})
					Elapse(time.Minute)
					f.b.SendN("T", 1, 3)
					Elapse(3 * time.Minute)
					require.Equal(f, []string{"m0", "m1", "m2"}, restarted{"c", body.ConsumePassively, keptFile}.read(f, f.b))
					require.Empty(f, restarted{"new", body.ConsumePassively, keptFile}.read(f, f.b))
				})
			})
		}
	}
}
