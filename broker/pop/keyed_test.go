package pop

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store/storetest"
)

// startKeyed stores one message for each letter, which is its key, and has the group order by key.
func (r *rig) startKeyed(keys string) {
	for _, key := range keys {
		m := storetest.Message("T", 0, "m", "", "")
		m.Properties = codec.AppendProperty(m.Properties, codec.PropShardingKey, string(key))
		r.put(m, nil)
	}
	r.o.OrdersByKey = func(string) bool { return true }
	r.Start(false)
}

func TestAcknowledgedMessageBehindAnOpenOneIsNotInFlight(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		expect := func(want string) {
			t.Helper()
			info := map[string]string{}
			r.RuntimeInfo(info)
			require.Equal(t, want, info["popInflightMessages"])
			require.Equal(t, want, fmt.Sprint(r.Lag("T", "g", 0).Inflight))
		}
		r.startKeyed("aaa")
		require.NoError(t, r.finish(r.take(3, true)[1]))
		expect("2")
		require.NoError(t, r.SaveTable(math.MaxInt64))
		r.kill()
		r.Start(false)
		expect("2")
		after(time.Minute)
		again := r.take(3, true)
		expect("3")
		require.NoError(t, r.finish(again[1]))
		require.NoError(t, r.finish(again[0]))
		expect("1")
	})
}
