package operations_test

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// memberWith joins group g with a filter for T.
func (f *fleet) memberWith(filter string) *Peer {
	p := f.a.Dial()
	p.Beat(filter, Consumer(f, "g", 1, "T "+filter))
	return p
}

// pullOverTagA lets a member with tag B pull over some messages of tag A, the last of which has the id wanted.
func (f *fleet) pullOverTagA(n int) (a, b *Peer) {
	f.a.Commit("g", "T", 0, 0)
	a, b = f.memberWith("A"), f.memberWith("B")
	f.a.SendN("T", 0, n-1)
	Elapse(time.Second)
	f.a.MustSend("T", 0, "TAGS\x01A\x02"+Uniq(wanted), "m")
	Elapse(time.Second)
	require.Empty(f, Bodies(f, b.PullGroup("g", "T", 0, 1)))
	require.EqualValues(f, n, f.passedOver())
	return a, b
}

func TestPurgedMessagesAreNotPassedOverAfterARestart(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.pullOverTagA(20)
		f.a = f.a.Restart()
		Elapse(time.Second)
		Permitted(f, f.a.Purge("T", f.a.All("T", 0)[19].StoreTimestamp-1))
		require.EqualValues(f, 19, f.a.Store().MinOffset("T", 0))
		require.EqualValues(f, 1, f.passedOver())
	})
}

func TestPullGetsABatchOfWhichOneMessageMatches(t *testing.T) {
	f := func(filter, batchProps string, passedOver int64) {
		t.Run(filter, func(t *testing.T) {
			twoBrokers(t, "enablePropertyFilter=true\n", func(f *fleet) {
				f.a.RemoveTopic("T")
				f.a.CreateBatchTopic("T", 1)
				send := func(props ...string) {
					var data []byte
					for _, p := range props {
						data = append(data, BatchEntry(t, "m", p)...)
					}
					Permitted(f, f.a.Do(BatchRequest("T", batchProps+Uniq(wanted), data)))
				}
				p := f.memberWith(filter)
				poll := p.Begin(memberPoll(0))
				Elapse(time.Second)
				send("TAGS\x01A\x02color\x01red", "TAGS\x01B\x02color\x01blue")
				require.Len(f, Records(t, AwaitFor(t, poll, time.Second).Body), 1)

				f.memberWith("B")
				send("TAGS\x01B\x02color\x01blue", "TAGS\x01B\x02color\x01blue")
				Elapse(time.Second)
				require.Len(f, Records(t, p.PullGroup("g", "T", 0, 1).Body), 1)
				require.Equal(f, passedOver, f.passedOver())
			})
		})
	}
	f("A", "", 3) // the client leaves out the other tag
	f("color = 'red'", "", 3)
	f("color IN ('red')", "TAGS\x01B\x02", 3)
	f("TAGS = 'A'", "", 3)
}

// Clients do not evaluate SQL92. Each message inherits the batch's properties, so the matches may need several responses.
func TestBatchThatIsSkippedForItsOwnTagCountsAsPassedOver(t *testing.T) {
	for other, want := range map[string]int64{"A || B": 2, "B": 0} { // the client of B drops what the batch holds
		twoBrokers(t, "", func(f *fleet) {
			f.a.RemoveTopic("T")
			f.a.CreateBatchTopic("T", 1)
			p := f.memberWith("A")
			f.memberWith(other)
			entries := bytes.Repeat(BatchEntry(t, "m", "TAGS\x01A"), 2)
			Permitted(f, f.a.Do(BatchRequest("T", "TAGS\x01B\x02"+Uniq(wanted), entries)))
			synctest.Wait() // for the dispatch
			require.Empty(f, p.PullGroup("g", "T", 0, 0).Body)
			require.Equal(f, want, f.passedOver(), other)
		})
	}
}

func TestPullGetsExactlyTheMatchingMessagesOfBatches(t *testing.T) {
	twoBrokers(t, "enablePropertyFilter=true\n", func(f *fleet) {
		f.a.RemoveTopic("T")
		f.a.CreateBatchTopic("T", 1)
		const count = 1200
		var mixed []byte
		var want []string
		for i := range count {
			if mixed = append(mixed, BatchEntry(t, fmt.Sprint(i), fmt.Sprint("odd\x01", i%2))...); i%2 == 1 {
				want = append(want, fmt.Sprint(i, " at ", i))
			}
		}
		Permitted(f, f.a.Do(BatchRequest("T", "large\x01"+strings.Repeat("x", 30_000)+"\x02"+Uniq(wanted), mixed)))
		Permitted(f, f.a.Do(BatchRequest("T", Uniq(wanted), bytes.Repeat(BatchEntry(t, "m", "odd\x011"), 2))))
		Permitted(f, f.a.Do(BatchRequest("T", Uniq(wanted), bytes.Repeat(BatchEntry(t, "m", "odd\x010"), 2))))
		p := f.memberWith("odd = '1'")
		synctest.Wait() // for the dispatch
		var got []string
		for at := codec.QueueOffset(0); at < count+4; {
			answer := p.PullGroup("g", "T", at, 1)
			require.LessOrEqual(f, len(answer.Body), 256<<10)
			for _, rec := range Records(t, answer.Body) {
				if rec.IsInnerBatch() {
					rec.Body = []byte("whole batch")
				}
				got = append(got, fmt.Sprint(string(rec.Body), " at ", rec.QueueOffset))
			}
			next, err := strconv.Atoi(answer.Get("nextBeginOffset"))
			require.NoError(f, err)
			require.Greater(f, codec.QueueOffset(next), at, "code %d: %s", answer.Code, answer.Remark)
			at = codec.QueueOffset(next)
		}
		require.Equal(f, append(want, fmt.Sprint("whole batch at ", count)), got)
	})
}

func TestPassedOverMessagesGoByTheirTagsAndNotTheHashes(t *testing.T) {
	require.Equal(t, codec.TagsCode([]byte("Aa")), codec.TagsCode([]byte("BB")))
	f := func(puller, other string, want int64) {
		t.Run(puller+" "+other, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.memberWith(other)
				p := f.memberWith(puller)
				f.a.MustSend("T", 0, "TAGS\x01BB", "m")
				Elapse(time.Second)
				p.PullGroup("g", "T", 0, 1) // the client drops a message with another tag
				require.Equal(f, want, f.passedOver())
			})
		})
	}
	f("Aa", "BB", 1)
	f("C", "Aa", 0)
	f("BB", "Aa", 0)
}

func TestOfflineResetByCommitsEndsTheCountOfPassedOverMessages(t *testing.T) {
	twoBrokers(t, "useServerSideResetOffset=false\n", func(f *fleet) {
		a, b := f.pullOverTagA(20)
		b.Commit("g", "T", 0, 20)
		a.Close()
		b.Close()
		Elapse(time.Second)
		f.must("group reset", "group=g topic=T queue=0 onlyBack=true toOffset=0")
		require.Zero(f, f.passedOver())
	})
}

// After a restart a group seems to be offline until its heartbeats come. A queue's former owner may commit before that.
func TestCommitBeforeAHeartbeatKeepsTheCountOfPassedOverMessages(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		_, b := f.pullOverTagA(20)
		b.Commit("g", "T", 0, 20)
		f.a = f.a.Restart()
		Elapse(time.Second)
		f.a.Dial().Commit("g", "T", 0, 0)
		f.a.Dial().Commit("g", "T", 0, 20)
		require.EqualValues(f, 20, f.passedOver())
	})
}
