package namesrv

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/shared/reqtable"
)

func TestANewReadIsNotPublic(t *testing.T) {
	require.False(t, isPublic(&reqtable.Row{Code: 99999, Action: reqtable.Get}))
}
