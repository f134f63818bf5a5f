package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSteadyIgnoresSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewStepped(System)
		wall, steady := c.Millis(), Steady(c)
		c.Step(-time.Hour)
		<-time.After(time.Second)
		require.Equal(t, wall-3_599_000, c.Millis())
		require.Equal(t, steady+1000, Steady(c))
		require.Equal(t, Steady(c), Steady(System))
	})
}
