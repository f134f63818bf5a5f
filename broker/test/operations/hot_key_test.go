package operations_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// consumeSlowly has one consumer take 100 ms for a message, and sends two more with its key for each.
func (f *fleet) consumeSlowly(pop func() []Popped) (stop func()) {
	stopping, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			for _, m := range pop() {
				select {
				case <-stopping:
					return
				case <-time.After(100 * time.Millisecond):
				}
				f.a.MustAck(m)
				for range 2 {
					f.a.MustSend("T", 0, codec.PropShardingKey+"\x01"+m.Body, m.Body)
				}
			}
		}
	}()
	return func() { close(stopping); <-done }
}

// The broker lists a key as blocked once its pop is open for a second, which only the larger batch is.
func TestDiagnosisNamesAHotKey(t *testing.T) {
	for _, batch := range []int{1, 32} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.SetOrderScope("key")
			f.a.SendKeyed(slices.Repeat([]string{"hot:hot"}, 500)...)
			defer f.consumeSlowly(func() []Popped {
				defer f.a.PopOrdered("", batch) // a second consumer finds nothing
				return f.a.PopOrdered("", batch)
			})()
			Elapse(10*time.Second + 50*time.Millisecond)
			for range 4 {
				found := f.findings()
				require.Len(f, found, 1)
				require.Regexp(f, `^hot-key: \d+ messages wait in queue 0 of T on broker-a, the oldest for the key "hot"$`, found[0])
			}
		})
	}
}

func TestBacklogThatWasReadAheadIsNoHotKey(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.SetOrderScope("key")
		f.a.SendKeyed(slices.Repeat([]string{"a:a"}, 200)...)
		f.a.SendKeyed(slices.Repeat([]string{"b:b", "c:c", "d:d", "e:e"}, 200)...)
		defer f.consumeSlowly(func() []Popped { return f.a.PopOneKey(1) })()
		Elapse(10*time.Second + 50*time.Millisecond)
		require.Equal(f, []string{"slow-consumers: these queues get 20.0 and finish 10.0 messages a second"}, f.findings())
	})
}
