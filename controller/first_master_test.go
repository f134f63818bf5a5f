package controller

import (
	"math"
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
		led   bool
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
				if b.epoch, b.offset = l.epoch, l.end; l.led {
					b.priority = math.MinInt32
				}
				b.up()
				brokers = append(brokers, b)
			}
			elected := func(b *fakeBroker) bool { return b.elect().Code == codec.RespSuccess }
			if wait > 0 {
				require.False(t, slices.ContainsFunc(brokers, elected), "at once")
				time.Sleep(wait)
			}
			require.Equal(t, want, slices.IndexFunc(brokers, elected))
		})
	}
	empty, short, long := log{epoch: -1}, log{epoch: 3, end: 100}, log{epoch: 3, end: 200}
	f(0, 1, short, log{3, 100, true})
	f(0, 1, short, long, short)
	f(startGrace, 1, short, long)
	f(startGrace, 1, long, log{epoch: 4, end: 100})
	f(0, 2, empty, empty, short)
	f(0, 0, empty, empty, empty)
	f(startGrace, nobody, short)
	f(startGrace, nobody, short, empty)
	f(startGrace, nobody, empty)
	f(startGrace, 0, empty, empty)
}
