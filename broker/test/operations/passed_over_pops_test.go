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

func TestStoryOfAPopRetryGoesByTheFilters(t *testing.T) {
	const reset = "skylark admin group reset g %RETRY%g_T --broker broker-a --queue 0 --only-back --to-offset 0"
	// A message of tag A has failed. Its retry meets pops with some tags, and then members with some filters.
	f := func(pops, members, want string) {
		t.Run(pops+"/"+members, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.MustSend("T", 0, "TAGS\x01A\x02"+Uniq(wanted), "m")
				Elapse(time.Second)
				f.a.Change(f.popTag("A")[0], time.Second)
				Elapse(10 * time.Second)
				for tag := range strings.FieldsSeq(pops) {
					for _, m := range f.popTag(tag) {
						f.a.MustAck(m)
					}
				}
				if members != "" {
					for range 5 { // the earlier filters are forgotten
						Elapse(time.Minute)
						f.a.Peer = f.a.Dial()
						f.popTag(members)
					}
				}
				require.Equal(f, want, f.delivery(wanted).Detail)
			})
		})
	}
	f("", "", "retry 1 is waiting")
	f("A", "", "retry 1 is consumed")
	f("B A", "", "retry 1 is passed-over: by another member's filter; to recover it: "+reset)
	f("B", "", "retry 1 is consumed: or filtered out: the members' filters differ")
	f("B", "B", "retry 1 is filtered-out: filter: B")
}
