package pop

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store"
	"skylark/store/storetest"
)

// inheritance is a service that takes over a log. The group stands at offset 2.
type inheritance struct {
	*Service
	t   *testing.T
	log *store.MessageStore
}

func inherit(t *testing.T) inheritance {
	o := storetest.TinyOptions("/s")
	o.FS, o.Clock = vfs.NewMem(), clock.System
	log, err := store.Open(o)
	require.NoError(t, err)
	require.NoError(t, log.Start())
	t.Cleanup(func() { require.NoError(t, log.Close()) })
	s := emptyService(t, func() bool { return false })
	s.o.Store = log
	s.o.Timed = func(m *codec.Message) (store.PutStatus, error) {
		m.Properties = codec.AppendProperty(m.Properties, codec.PropRealTopic, m.Topic)
		m.Topic = codec.TimerTopic
		return store.PutOK, nil
	}
	require.NoError(t, s.o.Offsets.Commit(netip.AddrPort{}, "g", "T", 0, 2))
	return inheritance{s, t, log}
}

func (h inheritance) put(m *codec.Message) {
	require.Equal(h.t, store.PutOK, h.log.Put(m).Status)
	synctest.Wait()
}

func (h inheritance) stateRecord() { h.put(storetest.Message(codec.StateTopic, 0, "state", "", "")) }

// popped stores the check point of three messages.
func (h inheritance) popped(start codec.QueueOffset, changes ...func(*CheckPoint)) {
	ck := CheckPoint{BrokerName: "b", Group: "g", Topic: "T", StartOffset: start, Num: 3, PopTime: time.Now().UnixMilli(),
		Invisible: 60_000}
	for _, change := range changes {
		change(&ck)
	}
	m, err := h.checkPointRecord(&ck, 0)
	require.NoError(h.t, err)
	h.put(m)
}

// offsetAfter adopts what was written since from.
func (h inheritance) offsetAfter(from codec.PhyOffset) codec.QueueOffset {
	h.AdoptCheckPoints(from, h.log.MaxPhyOffset())
	at, _ := h.o.Offsets.Query("g", "T", 0)
	return at
}

func TestAdoptionTakesOnlyFreshCheckPointsAtTheOffset(t *testing.T) {
	f := func(name string, want codec.QueueOffset, change func(*CheckPoint)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := inherit(t)
				h.stateRecord()
				h.popped(2, change)
				require.Equal(t, want, h.offsetAfter(0))
			})
		})
	}
	f("plain", 5, func(*CheckPoint) {})
	f("filtered", 10, func(ck *CheckPoint) { ck.Diffs = []int32{0, 4, 7} })
	f("behind a gap", 2, func(ck *CheckPoint) { ck.StartOffset = 3 })
	f("before the offset", 2, func(ck *CheckPoint) { ck.StartOffset = 1 })
	f("put again", 2, func(ck *CheckPoint) { ck.RePut = "1" })
	f("partly acknowledged in a buffer", 2, func(ck *CheckPoint) { ck.BitMap = 1 })
	f("stored late", 2, func(ck *CheckPoint) { ck.PopTime -= freshMillis + 1 })
	f("of another broker", 2, func(ck *CheckPoint) { ck.BrokerName = "other" })
	f("empty", 2, func(ck *CheckPoint) { ck.Num = 0 })
}

// In each case the group may have been set back to messages that were popped before, and must get them again.
func TestAdoptionKeepsAReset(t *testing.T) {
	f := func(name string, history func(inheritance) (epochStart codec.PhyOffset)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := inherit(t)
				require.EqualValues(t, 2, h.offsetAfter(history(h)))
			})
		})
	}
	f("a later state record", func(h inheritance) codec.PhyOffset {
		h.stateRecord()
		h.popped(2)
		h.stateRecord()
		return 0
	})
	f("a master without state records", func(h inheritance) codec.PhyOffset {
		h.stateRecord()
		start := h.log.MaxPhyOffset()
		h.popped(2)
		return start
	})
	f("a reset that waits", func(h inheritance) codec.PhyOffset {
		h.stateRecord()
		h.popped(2)
		require.NoError(h.t, h.o.Offsets.AssignReset("T", "g", 0, 2))
		return 0
	})
	f("the renewal of an older receipt", func(h inheritance) codec.PhyOffset {
		h.stateRecord()
		r := Receipt{PopTime: time.Now().UnixMilli() - 1, Invisible: 60_000, Offset: 2}
		_, _, _, err := h.ChangeInvisible(&r, "T", "g", 0, 2, 60_000)
		require.NoError(h.t, err)
		h.resign()
		synctest.Wait()
		return 0
	})
	f("a queue that the new master has served", func(h inheritance) codec.PhyOffset {
		h.stateRecord()
		h.popped(2)
		h.queue("T", "g", 0).next = 2
		return 0
	})
}

func TestAdoptionFollowsAChainToTheEndOfTheEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := inherit(t)
		h.stateRecord()
		h.popped(2)
		h.popped(5)
		end := h.log.MaxPhyOffset()
		h.popped(8)
		h.AdoptCheckPoints(0, end)
		at, _ := h.o.Offsets.Query("g", "T", 0)
		require.EqualValues(t, 8, at)
	})
}

func TestAdoptionIgnoresAClientsTimedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := inherit(t)
		h.stateRecord()
		timed := h.o.Timed
		h.o.Timed = func(m *codec.Message) (store.PutStatus, error) {
			m.Topic = "Orders"
			return timed(m)
		}
		h.popped(2)
		require.EqualValues(t, 2, h.offsetAfter(0))
	})
}
