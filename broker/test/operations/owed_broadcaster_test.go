package operations_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec/body"
)

// runOnA is a run of the broadcasting consumer c that only broker-a sees.
func (f *fleet) runOnA(kind body.ConsumeType) {
	p := f.broadcaster("c", kind).Peer
	pullOne(p, "T", 0)
	p.Close()
	Elapse(10 * time.Second)
}

func TestAbsenceTakesNothingFromABroadcasterThatIsOwedMore(t *testing.T) {
	for name, play := range map[string]func(f *fleet, kind body.ConsumeType, beginTopic func()){
		"it is older than the topic": func(f *fleet, kind body.ConsumeType, beginTopic func()) {
			beatAndStop(f, f.b, kind)
			beginTopic()
			absences["restart"](f, func() { f.runOnA(kind) })
		},
		"the question about the topic is still open": func(f *fleet, kind body.ConsumeType, beginTopic func()) {
			f.runOnA(kind)
			f.b.HangUpAndStop()
			s, addrOfA := f.b.Setup, f.a.Addr().String()
			toA, toNameServer := &cable{dial: s.Network.Dial}, &cable{dial: s.Network.Dial}
			s.Namesrv = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == addrOfA {
					return toA.DialContext(ctx, network, addr)
				}
				return toNameServer.DialContext(ctx, network, addr)
			})
			f.b = Start(f, s)
			Elapse(time.Minute)
			toA.setCut(true)
			beginTopic()
			toNameServer.setCut(true)
			Elapse(time.Second)
			toA.setCut(false)
			toNameServer.setCut(false)
		},
	} {
		for _, kind := range []body.ConsumeType{body.ConsumePassively, body.ConsumeActively} {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					play(f, kind, func() {
						f.b.CreateTopic("T", 2, 6)
						f.b.MustSend("T", 1, "", "before")
						Elapse(3 * time.Minute)
					})
					Elapse(time.Minute)
					f.b.MustSend("T", 1, "", "after")
					Elapse(3 * time.Minute)
					require.Equal(f, []string{"before", "after"}, restarted{"c", kind, keptFile}.read(f, f.b))
				})
			})
		}
	}
}

func TestStoppedBroadcasterGetsTheQueuesAddedToABrokerThatItHasNeverSeen(t *testing.T) {
	for name, begin := range map[string]func(*fleet, body.ConsumeType){
		"the topic spreads": func(f *fleet, kind body.ConsumeType) {
			f.runOnA(kind)
			f.b.CreateTopic("T", 1, 6)
		},
		"the broker is away": func(f *fleet, kind body.ConsumeType) {
			f.b.CreateTopic("T", 1, 6)
			absences["restart"](f, func() { f.runOnA(kind) })
		},
	} {
		for _, kind := range []body.ConsumeType{body.ConsumePassively, body.ConsumeActively} {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					begin(f, kind)
					f.b.MustSend("T", 0, "", "makes the topic old")
					Elapse(time.Minute)
					f.later()
					Elapse(time.Minute)
					f.b.CreateTopic("T", 2, 6)
					f.b.MustSend("T", 1, "", "added")
					Elapse(3 * time.Minute)
					require.Equal(f, []string{"added"}, restarted{"c", kind, keptFile}.read(f, f.b))
					require.Empty(f, restarted{"new", kind, keptFile}.read(f, f.b))
				})
			})
		}
	}
}

// A client names all its topics to each broker that it knows, also those that only other brokers have.
func TestHeirGetsNoLongHistoryOfABrokerThatItsTopicHasSpreadTo(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		beatAndStop(f, f.b, body.ConsumePassively)
		f.runOnA(body.ConsumePassively)
		f.b.CreateTopic("T", 2, 6)
		Elapse(15 * time.Second)
		for _, text := range []string{"old", "recent"} {
			f.later()
			f.b.MustSend("T", 1, "", text)
		}
		Elapse(3 * time.Minute)
		require.Equal(f, []string{"recent"}, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.b))
	})
}

// A client sends heartbeats only to the brokers in its routes. Here those are the routes of another topic on broker-a.
func TestBroadcasterMissesNothingOfATopicOnABrokerThatItHasNeverSeen(t *testing.T) {
	early := func(f *fleet, kind body.ConsumeType) {
		f.must("topic delete", "topic=T")
		beatAndStop(f, f.a, kind)
	}
	for name, play := range map[string]func(*fleet, body.ConsumeType){
		"both get the topic": func(f *fleet, kind body.ConsumeType) {
			early(f, kind)
			f.b.CreateTopic("T", 2, 6)
			Elapse(time.Second)
			f.a.CreateTopic("T", 2, 6)
		},
		"broker-a is down then": func(f *fleet, kind body.ConsumeType) {
			early(f, kind)
			f.a.HangUpAndStop()
			f.b.CreateTopic("T", 2, 6)
			Elapse(time.Minute)
			f.a = Start(f, f.a.Setup)
		},
		"the topic's only broker is away": func(f *fleet, kind body.ConsumeType) {
			f.must("topic delete", "topic=T")
			f.b.CreateTopic("T", 2, 6)
			f.b.MustSend("T", 1, "", "old")
			f.later()
			Elapse(time.Minute)
			absences["restart"](f, func() { beatAndStop(f, f.a, kind) })
		},
	} {
		for _, kind := range []body.ConsumeType{body.ConsumePassively, body.ConsumeActively} {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					Elapse(time.Minute)
					play(f, kind)
					f.b.MustSend("T", 1, "", "first")
					Elapse(time.Minute)
					f.later()
					f.b.MustSend("T", 1, "", "second")
					Elapse(3 * time.Minute)
					require.Empty(f, restarted{"new", kind, noOffset}.read(f, f.b))
					require.Equal(f, []string{"first", "second"}, restarted{"c", kind, noOffset}.read(f, f.b))
				})
			})
		}
	}
}
