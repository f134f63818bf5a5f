package pop

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store"
	"skylark/store/storetest"
)

// inheritance is a service that takes over a log. The group stands at offset 2.
type inheritance struct{ *rig }

func inherit(t *testing.T, f func(*testing.T, inheritance)) {
	runRig(t, 12, func(t *testing.T, r *rig) {
		r.setOffset(queueKey{"T", "g", 0}, 2)
		f(t, inheritance{r})
	})
}

func (h inheritance) stateRecord() {
	h.put(storetest.Message(codec.StateTopic, 0, "state", "", ""), nil)
}

// popped stores the check point of three messages.
func (h inheritance) popped(start codec.QueueOffset, changes ...func(*CheckPoint)) {
	ck := CheckPoint{BrokerName: "b", Group: "g", Topic: "T", StartOffset: start, Num: 3, PopTime: time.Now().UnixMilli(),
		Invisible: 60_000}
	for _, change := range changes {
		change(&ck)
	}
	h.put(h.checkPointRecord(&ck, 0))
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
			inherit(t, func(t *testing.T, h inheritance) {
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
			inherit(t, func(t *testing.T, h inheritance) {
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
		h.popped(0)
		h.stateRecord()
		h.Start(true)
		r := Receipt{PopTime: time.Now().UnixMilli(), Invisible: 60_000, Offset: 2}
		_, _, _, err := h.ChangeInvisible(&r, "T", "g", 0, 2, 60_000)
		require.NoError(h.t, err)
		h.Resign()
		synctest.Wait()
		return 0
	})
	f("a queue that the new master has served", func(h inheritance) codec.PhyOffset {
		h.stateRecord()
		h.popped(2)
		h.queue(queueKey{"T", "g", 0}).next = 2
		return 0
	})
}

func TestAdoptionFollowsAChainToTheEndOfTheEpoch(t *testing.T) {
	inherit(t, func(t *testing.T, h inheritance) {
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
	inherit(t, func(t *testing.T, h inheritance) {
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

// The offsets of a state record may have been read just before a pop whose check point precedes that record.
func TestPopThatIsRepeatedReturnsNothing(t *testing.T) {
	inherit(t, func(t *testing.T, h inheritance) {
		h.popped(2)
		h.stateRecord()
		require.EqualValues(t, 2, h.offsetAfter(0))
		for _, receipt := range h.take(3, false) {
			require.NoError(t, h.finish(receipt))
		}
		h.kill()
		h.Start(true)
		after(62 * time.Second)
		require.Empty(t, h.returned())
	})
}
