package operations_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

func withTag(tag string) func(*codec.PopMessageRequestHeader) {
	return func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = tag, "TAG" }
}

// Consumers pop while a reset is being saved.
func TestMessagesPassedOverAgainDuringAResetStillCount(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.members("T A", "T B")
		f.skipTagA()
		disk := f.setup.FS.(*vfs.MemFS)
		disk.FailSyncs(func(name string) error {
			if strings.Contains(name, "consumerOffset.json") {
				f.a.PopAs("g", "T", withTag("B"))
			}
			return nil
		})
		f.must("group reset", "group=g topic=T queue=0 onlyBack=true toOffset=0")
		disk.FailSyncs(nil)
		require.Empty(f, f.popTag("A"))
		require.EqualValues(f, 20, f.passedOver())
	})
}

// A start follows the pops in the log, which are ahead of the saved offsets.
func TestMessagesPassedOverJustBeforeAKillStillCount(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.members("T A", "T B")
		f.skipTagA()
		Elapse(time.Second)
		f.a = f.a.Kill()
		Elapse(time.Second)
		require.Empty(f, f.popTag("A"))
		require.EqualValues(f, 20, f.passedOver())
	})
}

func TestEarlierMessagePassedOverJustBeforeAKillIsRecovered(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.SetOrderScope(scope)
			f.members("T A", "T B")
			pop := func(tag string) []Popped {
				got, _ := PopAnswer(f.T, f.a.PopAs("g", "T", withTag(tag), InOrder))
				return got
			}
			f.a.MustSend("T", 0, "TAGS\x01A", "fails")
			f.a.MustSend("T", 0, "TAGS\x01B", "passed over first")
			Elapse(time.Second)
			f.a.Change(pop("A")[0], 0)
			Elapse(5 * time.Second) // the tables are saved
			for _, m := range pop("B") {
				f.a.MustAck(m)
			}
			Elapse(time.Second)
			f.a = f.a.Kill()
			Elapse(time.Second)
			require.Contains(f, strings.Join(f.findings(), "\n"), "--only-back --to-offset 0", scope)
		})
	}
}

func TestPopPassesOverATagThatOnlyHasItsHash(t *testing.T) {
	for _, scope := range []string{"", "queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				if scope != "" {
					f.a.SetOrderScope(scope)
				}
				f.members("T Aa", "T BB")
				f.a.MustSend("T", 0, "TAGS\x01BB", "m")
				Elapse(time.Second)
				got, _ := PopAnswer(f.T, f.a.PopAs("g", "T", withTag("Aa"),
					func(h *codec.PopMessageRequestHeader) { h.Order = scope != "" }))
				require.Len(f, got, 1)
				f.a.MustAck(got[0]) // as proxies and clients do with another tag
				require.EqualValues(f, 1, f.passedOver())
			})
		})
	}
}
