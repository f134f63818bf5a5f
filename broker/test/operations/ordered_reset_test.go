package operations_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
)

// The offset stays at a blocked key, so the distance from it says nothing about the messages that a reset repeats or skips.
func TestResetPreviewCountsWhatIsFinishedBehindABlockedKey(t *testing.T) {
	f := func(to string, replayed, skipped int64, again ...string) {
		t.Run(to, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.SetOrderScope("key")
				f.a.SendKeyed("b:b1", "a:a1", "b:b2", "c:c1", "d:d1", "a:a2")
				for _, m := range f.a.PopOrdered("", 6) {
					if m.Body[0] != 'a' {
						f.a.MustAck(m)
					}
				}
				f.a.SendKeyed("e:e1", "e:e2")
				c := f.must("group reset", "group=g topic=T queue=0 "+to).Offsets[0]
				require.Equal(f, []int64{replayed, skipped}, []int64{c.Replayed, c.Skipped})
				require.ElementsMatch(f, again, PopTexts(f.a.PopOrdered("", 32)))
			})
		})
	}
	f("to=earliest", 4, 0, "b1", "a1", "b2", "c1", "d1", "a2", "e1", "e2")
	f("to=latest onlyBack=true", 3, 0, "a1", "b2", "c1", "d1", "a2", "e1", "e2")
	f("toOffset=2", 3, 1, "b2", "c1", "d1", "a2", "e1", "e2")
	f("toOffset=6", 0, 2, "e1", "e2")
	f("toOffset=7", 0, 3, "e2")
	f("to=latest", 0, 4)
}

func TestResetWarnsThatItEndsOrderedDeliveries(t *testing.T) {
	for kind, take := range takeTwo {
		t.Run(kind, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.SendKeyed("a:1", "b:2", "c:3")
				take(f)
				f.must("group reset", "group=g topic=T queue=0 to=earliest")
				if kind == "pull" || kind == "pop" {
					require.Empty(f, f.warnings())
					return
				}
				require.Contains(f, f.warnings(), "consumers of group g have unacknowledged ordered messages")
				f.must("group reset", "group=g topic=T queue=0 to=earliest")
				require.Empty(f, f.warnings())
			})
		})
	}
}

func TestResetPreviewCountsWhatIsFinishedInAnOrderedBatch(t *testing.T) {
	f := func(to string, replayed, skipped int64, again ...string) {
		t.Run(to, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.SendKeyed("b:b1", "a:a1", "b:b2", "c:c1", "d:d1", "e:e1")
				for _, m := range f.a.PopOrdered("", 5) {
					if m.Body[0] != 'a' {
						f.a.MustAck(m)
					}
				}
				c := f.must("group reset", "group=g topic=T queue=0 "+to).Offsets[0]
				require.Equal(f, again, PopTexts(f.a.PopOrdered("", 32)))
				require.Equal(f, []int64{replayed, skipped}, []int64{c.Replayed, c.Skipped})
			})
		})
	}
	f("to=earliest", 4, 0, "b1", "a1", "b2", "c1", "d1", "e1")
	f("to=latest onlyBack=true", 3, 0, "a1", "b2", "c1", "d1", "e1")
	f("toOffset=5", 0, 1, "e1")
}
