package pop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestEarlierRunIsToldByTheLogNotTheClock(t *testing.T) {
	s := emptyService(t, func() bool { return false })
	s.o.Store.(*emptyStore).end = 1000
	s.noteStart()
	m, err := s.checkPointRecord(&CheckPoint{Topic: "T", Group: "g", Num: 1,
		PopTime: time.Now().Add(time.Hour).UnixMilli()}, 0)
	require.NoError(t, err)
	for at, want := range map[codec.PhyOffset]bool{900: true, 1000: false} {
		_, ok := s.Unsettled(&codec.Record{PhyOffset: at, Body: m.Body, Properties: m.Properties})
		require.Equal(t, want, ok)
	}
}
