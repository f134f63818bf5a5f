package operations_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/ops"
)

// killKeyed makes dead letters of g, in turn with each of some keys. Their bodies are those keys and a number.
func (f *fleet) killKeyed(property string, rounds int, keys ...string) {
	for i := range rounds {
		for _, key := range keys {
			sent := f.a.MustSend("T", 0, property+"\x01"+key, fmt.Sprint(key, " ", i))
			Permitted(f, f.a.SendBack("g", LogOffset(f.T, sent), -1, nil))
		}
	}
	Elapse(time.Second)
}

// That is the only resend for a group that is ordered or reads lite topics.
func TestResendToTheTopicGivesEachKeyTheQueueOfItsProducers(t *testing.T) {
	for _, property := range []string{codec.PropShardingKey, codec.PropLiteTopic} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.CreateTopic("T", 4, 6)
			f.b.CreateTopic("T", 4, 6)
			places := map[string]int{"a": 0, "b": 5, "c": 2, "d": 4} // among the 8 queues, as the proxy hashes them
			f.killKeyed(property, 5, "a", "b", "c", "d")
			f.must("dlq resend", "group=g toTopic=true")
			Elapse(time.Second)
			for key, place := range places {
				b, id := []*Instance{f.a, f.b}[place/4], place%4
				require.Positive(f, b.Store().MaxOffset("T", int32(id)), key)
				got := Texts(b.All("T", id))
				if place == 0 {
					got = got[20:]
				}
				require.Equal(f, []string{key + " 0", key + " 1", key + " 2", key + " 3", key + " 4"},
					slices.DeleteFunc(got, func(text string) bool { return !strings.HasPrefix(text, key) }))
			}
		})
	}
}

func TestResendToTheTopicMovesNoKeyWhileABrokerIsDown(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("T", 4, 6)
		f.killKeyed(codec.PropShardingKey, 1, "e") // the fourth of five queues
		f.b.HangUpAndStop()
		f.fails("dlq resend", "group=g toTopic=true", "queue of its key")
		require.EqualValues(f, 1, f.a.Store().MaxOffset("T", 0))
	})
}

// The selection says whose dead letters are resent.
func TestResendToTheTopicReachesABrokerThatIsNotSelected(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("T", 4, 6)
		f.killKeyed(codec.PropShardingKey, 1, "e") // the fourth of five queues
		f.target.Broker = "broker-a"
		f.must("dlq resend", "group=g toTopic=true")
		Elapse(time.Second)
		require.Equal(f, []string{"e 0"}, Texts(f.b.All("T", 2)))
	})
}

// Its topics keep their perm, but it registers them without the right to write, so a proxy hashes over the others.
func TestResendToTheTopicLeavesOutAReadOnlyBroker(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("T", 4, 6)
		Permitted(f, f.b.UpdateConfig("brokerPermission=4"))
		f.killKeyed(codec.PropShardingKey, 1, "e") // the fourth of five queues
		f.must("dlq resend", "group=g toTopic=true")
		Elapse(time.Second)
		require.Zero(f, f.b.Store().MaxOffset("T", 2))
		require.EqualValues(f, 2, f.a.Store().MaxOffset("T", 0))
	})
}

func TestResendToTheTopicAsksASilentNameServerNotForEachLetter(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		const silent, timeout = "127.0.0.1:1", 30 * time.Second
		f.killKeyed(codec.PropShardingKey, 20, "a")
		f.target.NameServers = []string{silent, fleetNamesrv}
		f.target.Client = ops.NewClient(client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr == silent {
				conn, _ := net.Pipe()
				return conn, nil
			}
			return f.setup.Network.Dial(ctx, addr)
		}), timeout)
		defer f.target.Client.Close()
		began := time.Now()
		f.must("dlq resend", "group=g toTopic=true")
		require.Less(f, time.Since(began), 4*timeout)
	})
}

// The first name server has got a new disk since broker-b went down, so only the second remembers its queues.
func TestResendToTheTopicMovesNoKeyThatOneNameServerHasForgotten(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		const replaced = "127.0.0.1:1003"
		f.b.CreateTopic("T", 4, 6)
		f.killKeyed(codec.PropShardingKey, 1, "e") // the fourth of five queues
		f.b.HangUpAndStop()
		startNameServer(f.T, f.setup.Network, f.setup.Namesrv, replaced)
		Permitted(f, f.a.UpdateConfig("namesrvAddr="+replaced+";"+fleetNamesrv+"\n"))
		Elapse(time.Minute)
		f.target.NameServers = []string{replaced, fleetNamesrv}
		f.fails("dlq resend", "group=g toTopic=true", "queue of its key")
		require.EqualValues(f, 1, f.a.Store().MaxOffset("T", 0))
	})
}
