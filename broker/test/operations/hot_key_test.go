package operations_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// The broker lists a key as blocked once its pop is open for a second, which only the larger batch is.
func TestDiagnosisNamesAHotKey(t *testing.T) {
	for _, batch := range []int{1, 32} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.SetOrderScope("key")
			f.a.SendKeyed(slices.Repeat([]string{"hot:m"}, 500)...)
			stop, done := make(chan struct{}), make(chan struct{})
			defer func() { close(stop); <-done }()
			go func() {
				defer close(done)
				for {
					got := f.a.PopOrdered("", batch)
					f.a.PopOrdered("", batch) // a second consumer finds nothing
					for _, m := range got {
						select {
						case <-stop:
							return
						case <-time.After(100 * time.Millisecond):
						}
						f.a.MustAck(m)
						for range 2 {
							f.a.MustSend("T", 0, codec.PropShardingKey+"\x01hot", "m")
						}
					}
				}
			}()
			Elapse(10*time.Second + 50*time.Millisecond)
			for range 4 {
				found := f.findings()
				require.Len(f, found, 1)
				require.Regexp(f, `^hot-key: \d+ messages wait in queue 0 of T on broker-a, the oldest for the key "hot"$`, found[0])
			}
		})
	}
}
