package storeconf

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

// TestTransientStorePoolCondition: masters have the pool, and slaves where a controller may make them masters.
func TestTransientStorePoolCondition(t *testing.T) {
	f := func(enable, controller bool, role config.BrokerRole, want bool) {
		t.Helper()
		require.Equal(t, want, UsesPool(&config.Snapshot{
			Store:  &config.MessageStoreConfig{TransientStorePoolEnable: enable, BrokerRole: role},
			Broker: &config.BrokerConfig{EnableControllerMode: controller}}))
	}
	f(false, true, config.AsyncMaster, false)
	f(true, false, config.AsyncMaster, true)
	f(true, false, config.SyncMaster, true)
	f(true, false, config.Slave, false)
	f(true, true, config.Slave, true)
}
