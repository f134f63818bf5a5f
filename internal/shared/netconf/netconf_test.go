package netconf

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/testkit/testconf"
)

func TestLowWatermarkOfZeroIsNoDefault(t *testing.T) {
	set := testconf.Load(t, config.NewBrokerSet(), "outboundLowWatermark=0\n")
	o := EngineOptions(set, nil)
	require.Equal(t, 1, o.EnsureDefaults().LowWatermarkBytes)
}
