package netconf

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

func TestLowWatermarkOfZeroIsNoDefault(t *testing.T) {
	set := config.NewBrokerSet()
	file, err := config.Parse("outboundLowWatermark=0\n", "test.conf")
	require.NoError(t, err)
	_, err = set.Load(file)
	require.NoError(t, err)
	o := EngineOptions(set, nil)
	require.Equal(t, 1, o.EnsureDefaults().LowWatermarkBytes)
}
