package operations_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

func TestDiagnosisNamesWhatStopsABroadcastingGroup(t *testing.T) {
	for name, c := range map[string]struct {
		forbid func(*fleet)
		want   string
	}{
		"topic":  {func(f *fleet) { f.a.CreateTopic("T", 1, codec.PermWrite) }, "disabled: T on broker-a"},
		"broker": {func(f *fleet) { Permitted(f, f.a.UpdateConfig("brokerPermission=2")) }, "disabled: T on broker-a"},
		"ban":    {func(f *fleet) { require.NoError(f, f.a.Groups.SetForbidden("g", "T", true)) }, "disabled: T on broker-a"},
		"group": {func(f *fleet) {
			f.a.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.ConsumeBroadcastEnable = false })
		}, "disabled: broker-a"},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.SendN("T", 0, 3)
				f.broadcast()
				require.Equal(f, []string{"broadcasts: "}, f.causes())
				c.forbid(f)
				require.Equal(f, codec.RespNoPermission, f.a.PullGroup("g", "T", 0, 1).Code)
				require.Equal(f, []string{c.want, "broadcasts: "}, f.causes())
			})
		})
	}
}
