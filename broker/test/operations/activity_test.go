package operations_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

func TestActivityHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "serverChannelMaxIdleTimeSeconds=100000\n")
		past := func(h insight.ActivityHeader) []insight.Sample {
			var a insight.Activity
			require.NoError(t, json.Unmarshal(b.MustCall(codec.ReqGetActivity, &h, nil).Body, &a))
			require.Len(t, a.History, 2)
			return a.History
		}
		b.CreateGroup("G", nil)
		for range 30 {
			b.MustSend("T", 0, "", "x")
		}
		b.Commit("G", "T", 0, 10)
		Elapse(65 * time.Second)
		b.Commit("G", "T", 0, 25)
		Elapse(time.Minute)
		for _, h := range []insight.ActivityHeader{{}, {Topic: "T"}, {Group: "G"}} {
			list := past(h)
			require.Equal(t, []int64{5, 20}, []int64{list[0].Lag, list[1].Lag}, h)
			if require.Zero(t, list[0].InRate); h.Group == "" {
				require.InDelta(t, 0.5, list[1].InRate, 0.01)
			} else {
				require.InDelta(t, 60, list[1].LagSeconds, 1)
			}
		}
		b.RemoveTopic("T")
		require.Zero(t, past(insight.ActivityHeader{Topic: "T"})[1].Figures)
		b.MustCall(codec.ReqDeleteSubscriptionGroup, &codec.DeleteSubscriptionGroupRequestHeader{GroupName: "G"}, nil)
		require.Zero(t, past(insight.ActivityHeader{Group: "G"})[1].Figures)
	})
}
