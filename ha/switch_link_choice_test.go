package ha

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/store"
)

func TestOnlyAVoterWaitsForTheChoiceOfItsFirstFile(t *testing.T) {
	for learner, wanted := range map[bool]store.PhyOffset{false: 200, true: 0} {
		l := &SwitchLink{chooses: true, told: true, slave: slaveHandshake{lastFile: true, learner: learner}}
		require.NoError(t, l.report(0, LogEnds{Max: 250, FileBytes: 100}))
		require.Equal(t, []any{wanted, learner}, []any{l.wanted, l.Started()})
		require.EqualValues(t, 200, l.wanted+l.Next())
	}
}
