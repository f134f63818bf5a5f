package storage_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
)

func TestStartWarnsOfAStoppedTimer(t *testing.T) {
	for _, key := range []string{"timerStopEnqueue", "timerStopDequeue"} {
		synctest.Test(t, func(t *testing.T) {
			warning := "level=WARN.*" + key + "=true"
			require.Regexp(t, warning, VirtualBroker(t, key+"=true\n").Log.String())
			require.NotRegexp(t, warning, VirtualBroker(t, key+"=true\ntimerWheelEnable=false\n").Log.String())
			require.NotContains(t, VirtualBroker(t, "").Log.String(), key)
		})
	}
}
