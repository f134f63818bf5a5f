package controller

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestFirstMasterOfAnEmbeddedGroup(t *testing.T) {
	type log struct {
		epoch int32
		end   codec.PhyOffset
	}
	const nobody = -1
	f := func(wait time.Duration, want int, logs ...log) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3, "")
			s.embedded = true
			for i := range s.members {
				s.stop(i)
				s.start(i)
			}
			s.leader()
			var brokers []*fakeBroker
			for i, l := range logs {
				b := s.broker("a", 7000+i)
				b.epoch, b.offset = l.epoch, l.end
				b.up()
				brokers = append(brokers, b)
			}
			time.Sleep(wait)
			require.Equal(t, want, slices.IndexFunc(brokers, func(b *fakeBroker) bool { return b.elect().Code == codec.RespSuccess }))
		})
	}
	empty := log{-1, 0}
	f(0, 1, log{3, 100}, log{3, 200})
	f(0, 1, log{3, 200}, log{4, 100})
	f(0, 2, empty, empty, log{3, 100})
	f(0, 0, empty, empty, empty)
	f(startGrace, nobody, log{3, 100})
	f(startGrace, nobody, log{3, 100}, empty)
	f(startGrace, nobody, empty)
	f(0, nobody, empty, empty)
	f(startGrace, 0, empty, empty)
}
