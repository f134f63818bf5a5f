package operations_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/stale"
	"skylark/client"
	"skylark/codec"
)

// cable is a dialer whose connections can be cut.
type cable struct {
	dial  func(ctx context.Context, addr string) (net.Conn, error)
	mu    sync.Mutex
	cut   bool
	conns []net.Conn
	loses string // requests with this text
}

// cableConn is a connection of a cable.
type cableConn struct {
	net.Conn
	loses string
}

func (c cableConn) Write(p []byte) (int, error) {
	if c.loses != "" && bytes.Contains(p, []byte(c.loses)) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *cable) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	conn, err := c.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut {
		return nil, errors.Join(errors.New("no route to host"), conn.Close())
	}
	c.conns = append(c.conns, conn)
	return cableConn{conn, c.loses}, nil
}

// startOnCable starts broker-b, whose requests with a code other than 0 get lost.
func (f *fleet) startOnCable(code int) *cable {
	s, link := f.b.Setup, &cable{dial: f.b.Setup.Network.Dial}
	if s.Namesrv = client.DialerFunc(link.DialContext); code != 0 {
		link.loses = fmt.Sprintf(`"code":%d,`, code)
	}
	f.b = Start(f, s)
	return link
}

func (c *cable) setCut(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.cut, c.conns = cut, nil
}

// absences take broker-b out of the routes while something happens.
var absences = map[string]func(f *fleet, meanwhile func()){
	"restart": func(f *fleet, meanwhile func()) {
		f.b.HangUpAndStop()
		meanwhile()
		f.b = Start(f, f.b.Setup)
	},
	"beside another cluster": func(f *fleet, meanwhile func()) {
		f.b.HangUpAndStop()
		f.a.Setup.Conf += "brokerClusterName=other\n"
		f.a = f.a.Restart()
		meanwhile()
		f.b = Start(f, f.b.Setup)
	},
	"overlapping restarts": func(f *fleet, meanwhile func()) {
		f.b.HangUpAndStop()
		meanwhile()
		f.a.HangUpAndStop()
		f.b = Start(f, f.b.Setup)
		Elapse(time.Second)
		f.a = Start(f, f.a.Setup)
	},
	"partition": func(f *fleet, meanwhile func()) {
		f.b.HangUpAndStop()
		link := f.startOnCable(0)
		Elapse(time.Minute)
		link.setCut(true)
		Elapse(time.Second)
		meanwhile()
		link.setCut(false)
	},
}

// withOldTopic gives broker-b the topic T with two old messages in each of two queues.
func withOldTopic(t *testing.T, test func(*fleet)) {
	twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
		f.b.CreateTopic("T", 2, 6)
		for i := range 4 {
			f.b.MustSend("T", i%2, "", "old")
		}
		f.later()
		Elapse(time.Minute)
		test(f)
	})
}

// beginPulling reads a queue of T as a push consumer does whose group has no offset. It loses its first connection together
// with the answer to its first pull.
func beginPulling(f *fleet, group string, id int32, fromEnd bool) []string {
	return beginPullingAt(f, group, id, func(p *Peer) codec.QueueOffset {
		var end codec.OffsetResponseHeader
		if fromEnd {
			require.NoError(f, codec.DecodeHeader(p.Call(codec.ReqGetMaxOffset,
				&codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: id}, nil), &end))
		}
		return end.Offset
	})
}

// beginPullingAt is beginPulling for a consumer that chooses its start in another way.
func beginPullingAt(f *fleet, group string, id int32, choose func(*Peer) codec.QueueOffset) (got []string) {
	p := f.b.Dial()
	require.Equal(f, codec.RespQueryNotFound, p.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{
		ConsumerGroup: group, Topic: "T", QueueID: id, SetZeroIfNotFound: new(false)}, nil).Code)
	at := choose(p)
	pull := func() *codec.Command {
		return p.Do(PullWith(group, "T", int(id), at, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagSuspend, 100
		}))
	}
	pull()
	p.Close()
	p = f.b.Dial()
	defer p.Close()
	for pulls := 0; ; pulls++ {
		answer, h := p.Pulled(pull())
		if got, at = append(got, Bodies(f, answer)...), h.NextBeginOffset; answer.Code == codec.RespPullNotFound {
			return got
		}
		require.Less(f, pulls, 5, answer.Remark)
	}
}

func beginPopping(f *fleet, group string, id int32) []string {
	return Bodies(f, f.b.PopAs(group, "T", func(h *codec.PopMessageRequestHeader) {
		h.InitMode, h.QueueID = codec.ConsumeInitModeMax, id
	}))
}

func (f *fleet) beginOnA(groups ...string) {
	for _, group := range groups {
		f.a.CreateGroup(group, nil)
		f.a.Commit(group, "T", 0, 0)
	}
}

func TestGroupThatBeginsWhileABrokerIsAwayMissesNothingThere(t *testing.T) {
	for name, away := range absences {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				away(f, func() { f.beginOnA("pulls", "pops", "from-first") })
				f.b.SendN("T", 0, 3)
				f.b.SendN("T", 1, 3)
				Elapse(time.Minute)
				f.beginOnA("late")
				Elapse(15 * time.Second)
				require.Empty(f, f.b.Offsets.GroupsOf("T"), "a group that may never come has no lag")
				require.Empty(f, beginPulling(f, "late", 0, true), "a later group starts at the end")
				f.b = f.b.Kill()
				for id := range int32(2) {
					require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "pulls", id, true))
					require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", id))
					require.Equal(f, []string{"old", "old", "m0", "m1", "m2"}, beginPulling(f, "from-first", id, false))
					Elapse(15 * time.Second)
				}
			})
		})
	}
}

// Its consumers begin half an hour before their own start, which is later at each deploy.
func TestGroupThatBeginsAtATimestampMissesNothingOnABrokerThatWasAway(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() { f.beginOnA("timed", "seeks") })
		f.b.SendN("T", 0, 2)
		Elapse(time.Minute)
		start := time.Now().UnixMilli()
		Elapse(time.Second)
		f.b.MustSend("T", 0, "", "recent")
		search := func(p *Peer) codec.QueueOffset {
			var found codec.OffsetResponseHeader
			require.NoError(f, codec.DecodeHeader(p.Call(codec.ReqSearchOffsetByTimestamp,
				&codec.SearchOffsetRequestHeader{Topic: "T", Timestamp: start}, nil), &found))
			return found.Offset
		}
		require.Equal(f, []string{"m0", "m1", "recent"}, beginPullingAt(f, "timed", 0, search))
		require.Equal(f, []string{"recent"}, beginPullingAt(f, "new", 0, search))
		require.Equal(f, []string{"recent"}, beginPullingAt(f, "seeks", 0, func(p *Peer) codec.QueueOffset {
			require.Zero(f, p.Call(codec.ReqGetMinOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil).Code)
			require.Zero(f, p.Call(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil).Code)
			return search(p)
		}))
	})
}

// An application that keeps its own offsets may ask for the group's first, and need not be at the end.
func TestGroupThatChoosesItsOwnOffsetIsNotResetOnABrokerThatWasAway(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() { f.beginOnA("own") })
		f.b.SendN("T", 0, 3)
		require.Equal(f, []string{"m2"}, beginPullingAt(f, "own", 0, func(*Peer) codec.QueueOffset { return 4 }))
	})
}

// overlapOutages has some groups begin on broker-a during an absence of broker-b. Then broker-b gets three messages while
// broker-a is down, both are down for hours, and broker-b returns first.
func (f *fleet) overlapOutages(groups ...string) {
	absences["restart"](f, func() { f.beginOnA(groups...); f.a.HangUpAndStop() })
	f.b.SendN("T", 0, 3)
	Elapse(time.Minute)
	f.b.HangUpAndStop()
	Elapse(5 * time.Hour)
	f.b = Start(f, f.b.Setup)
	Elapse(time.Minute)
	f.a = Start(f, f.a.Setup)
	Elapse(time.Minute)
}

func TestStoppedGroupMissesNothingAfterTwoOutagesThatOverlapForHours(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.overlapOutages("pulls", "pops")
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "pulls", 0, true))
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
		f.beginOnA("late")
		f.b = f.b.Restart()
		Elapse(time.Minute)
		require.Empty(f, beginPulling(f, "late", 0, true), "a later group is owed nothing from before its start")
	})
}

// Its consumers have a route without broker-b, but no offsets on broker-a yet when broker-b returns.
func TestGroupThatBeginsAsABrokerReturnsMissesNothingThere(t *testing.T) {
	for name, meanwhile := range map[string]func(*fleet){
		"at once":             func(*fleet) {},
		"later":               func(*fleet) { Elapse(2 * time.Minute) },
		"after a kill":        func(f *fleet) { Elapse(time.Second); f.b = f.b.Kill(); Elapse(2 * time.Minute) },
		"the other goes down": func(f *fleet) { f.a.HangUpAndStop(); Elapse(2 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				f.b = f.b.Restart()
				Elapse(time.Second)
				f.beginOnA("pulls", "pops")
				f.b.SendN("T", 0, 3)
				meanwhile(f)
				require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "pulls", 0, true))
				require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
			})
		})
	}
}

func TestGroupGetsWhatWasSentWhileItsNameServerLackedABroker(t *testing.T) {
	for _, outage := range []time.Duration{2 * time.Minute, 62 * time.Minute} {
		withOldTopic(t, func(f *fleet) {
			absences["partition"](f, func() {
				f.beginOnA("pops")
				f.b.SendN("T", 0, 3)
				Elapse(outage)
			})
			Elapse(time.Minute)
			require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0), outage)
		})
	}
}

func TestGroupMissesNothingOfABrokerThatCannotListTheOthers(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.b.HangUpAndStop()
		f.beginOnA("pops")
		f.startOnCable(codec.ReqGetBrokerClusterInfo)
		f.b.SendN("T", 0, 3)
		Elapse(2 * time.Minute)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
	})
}

// broker-a never names its groups, so every new one counts as owed. That must end, however often the link drops.
func TestFlappingLinkGivesNewGroupsAnHourOfMessagesAtMost(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.b.HangUpAndStop()
		link := f.startOnCable(codec.ReqGetAllConsumerOffset)
		f.b.SendN("T", 0, 3)
		for i, want := range [][]string{{"m0", "m1", "m2"}, nil} {
			link.setCut(true)
			Elapse(time.Second)
			link.setCut(false)
			Elapse(31 * time.Minute)
			require.Equal(f, want, beginPulling(f, fmt.Sprint("new", i), 0, true))
		}
	})
}

func TestNewGroupStartsAtTheEndBesideAClusterWithOtherTopics(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.must("topic delete", "topic=T")
		f.a.CreateTopic("U", 1, 6)
		f.b.CreateTopic("T", 1, 6)
		f.b.MustSend("T", 0, "", "old")
		f.later()
		Elapse(time.Minute) // or the absence of that restart may still be open, beside a broker of the same cluster
		absences["beside another cluster"](f, func() {})
		Elapse(time.Second)
		f.b.SendN("T", 0, 3)
		require.Empty(f, beginPulling(f, "new", 0, true))
	})
}

// Only the queue's return is owed to a group that has all visible queues, and not the broker's earlier one.
func TestRestartOwesNothingOfAHiddenQueue(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.b.CreateTopic("T", 1, 6)
		f.beginOnA("pulls")
		f.b.CreateGroup("pulls", nil)
		beginPulling(f, "pulls", 0, true)
		absences["restart"](f, func() {})
		Elapse(time.Minute)
		require.False(f, f.b.Stale.Awaits(stale.Subscriber{Group: "pulls", Topic: "T"}))
		f.b.CreateTopic("T", 2, 6)
		f.b.SendN("T", 1, 3)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "pulls", 1, true))
	})
}

func TestNewGroupStartsAtTheEndRightAfterTheOnlyBrokerReturns(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.a.HangUpAndStop()
		f.giveUpA()
		f.b = f.b.Restart()
		Elapse(time.Second)
		f.b.SendN("T", 0, 3)
		require.Empty(f, beginPulling(f, "new", 0, true))
	})
}

func TestNewGroupStartsAtTheEndRightAfterTheFirstStart(t *testing.T) {
	twoBrokers(t, ExpiringConf+"mappedFileSizeCommitLog=65536\n", func(f *fleet) {
		f.b.CreateTopic("T", 1, 6)
		f.b.MustSend("T", 0, "", "gone")
		f.b.RollAndExpire()
		f.b.SendN("T", 0, 3)
		require.Empty(f, beginPulling(f, "new", 0, true))
	})
}

func TestDeletedGroupIsOwedNothingOfABrokerThatWasAway(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() { f.beginOnA("deleted") })
		Elapse(time.Minute)
		f.b.SendN("T", 0, 3)
		f.must("group delete", "group=deleted")
		require.Empty(f, beginPulling(f, "deleted", 0, true))
	})
}

func TestGroupThatBeginsWhileAQueueIsHiddenMissesNothingThere(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		want          []string
	}{
		"removed":       {"writeQueues=1", "queues=2", []string{"m0", "m1", "m2"}},
		"written first": {"writeQueues=1", "writeQueues=2", []string{"m0", "m1", "m2"}},
		"still written": {"writeQueues=2", "", []string{"old", "old", "m0", "m1", "m2"}},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				f.b.CreateTopic("T", 1, 6)
				f.must("topic update", "topic=T brokers=broker-b "+c.before)
				f.b.CreateGroup("pulls", nil)
				beginPulling(f, "pulls", 0, true)
				beginPopping(f, "pops", 0)
				if c.after != "" {
					f.must("topic update", "topic=T brokers=broker-b "+c.after)
				}
				f.b.SendN("T", 1, 3)
				Elapse(15 * time.Second)
				f.b.CreateTopic("T", 2, 6)
				assert.Equal(f, c.want, beginPulling(f, "pulls", 1, true))
				assert.Equal(f, c.want, beginPopping(f, "pops", 1))
				assert.Empty(f, beginPulling(f, "late", 1, true))
			})
		})
	}
}
