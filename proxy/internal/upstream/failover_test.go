package upstream

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/shared/liveness"
)

// scene is a proxy's view of scripted servers, in virtual time.
type scene struct {
	*Cluster
	// states has, by host, "hangs" or "vanished". Else a name server has "id host epoch" of the first member of the broker
	// name a, and then perhaps the shares of a topic. With "b" in front it lists b at the host old, and then the JSON of
	// other brokers. A broker has its reason for not serving.
	states sync.Map
}

func (s *scene) set(pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		s.states.Store(pairs[i], pairs[i+1])
	}
}

func (s *scene) state(host string) string {
	state, _ := s.states.LoadOrStore(host, "")
	return state.(string)
}

const ns1, ns2, ns3 = "127.0.0.1", "127.0.0.2", "127.0.0.3"

func (s *scene) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	host, _, _ := strings.Cut(addr, ":")
	if s.state(host) == "vanished" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	near, far := net.Pipe()
	client.NewConn(far, client.Options{Handler: func(_ *client.Conn, req *codec.Command) *codec.Command {
		state, resp := s.state(host), codec.NewResponse(req, codec.RespSuccess, host)
		switch f := strings.Fields(state); {
		case state == "hangs", state == "vanished", req.Code == codec.ReqPopMessage:
			return nil
		case req.Code == codec.ReqGetBrokerClusterInfo && f[0] == "b":
			resp.Body = fmt.Appendf(nil, `{"brokerAddrTable":{"b":{"brokerAddrs":{0:"old:1"}}%s}}`, strings.Join(f[1:], ""))
			resp.Set(liveness.MasterVersions, `{"a":{"stateVersion":3},"b":{"stateVersion":1}}`)
		case req.Code == codec.ReqGetBrokerClusterInfo:
			resp.Body = fmt.Appendf(nil, `{"brokerAddrTable":{"a":{"brokerAddrs":{%s:"%s:1",9:"other:1"}}}}`, f[0], f[1])
			if len(f) > 2 {
				resp.Set(liveness.MasterVersions, `{"a":{"stateVersion":`+f[2]+`}}`)
			}
		case req.Lookup(liveness.Shares) != nil && len(f) > 3:
			resp.Set(liveness.Shares, f[3])
		case req.Code == codec.ReqGetRouteInfoByTopic && strings.HasPrefix(req.Get("topic"), "live%"):
			resp.Code = codec.RespTopicNotExist
		case req.Code == codec.ReqGetRouteInfoByTopic:
			resp.Body = []byte(`{"queueDatas":[{"brokerName":"a","perm":6,"writeQueueNums":1}]}`)
		case state == "cut off":
			resp.SetBool(liveness.CutOff, true)
			resp.Set(liveness.NotServing, "a slave")
		case state == "unaware":
			resp.Set(liveness.MasterEpoch, "1")
			resp.Set(liveness.NotServing, "too few slaves")
		case req.Code == codec.ReqCheckClientConfig:
			resp.Set(liveness.NotServing, state)
		}
		return resp
	}})
	return near, nil
}

// play begins with name servers that agree on the master "old".
func play(t *testing.T, name string, f func(t *testing.T, s *scene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, set := new(scene), config.NewProxySet()
			set.Override("namesrvAddr", ns1+":1;"+ns2+":1;"+ns3+":1")
			s.set(ns1, "0 old 1", ns2, "0 old 1", ns3, "0 old 1")
			var err error
			s.Cluster, err = New(Options{Config: set, Dialer: s, Log: slog.New(slog.DiscardHandler)})
			require.NoError(t, err)
			defer s.Close()
			elapse(2 * time.Second)
			f(t, s)
		})
	})
}

func TestNameServersThatDisagree(t *testing.T) {
	for name, c := range map[string]struct{ one, two, three, old, broker, routesFrom string }{
		"one has lost the master":     {"1 new", "0 old 1", "0 old 1", "", "old", ns2},
		"one has missed an election":  {"0 old 1", "0 new 3", "0 new 3", "", "new", ns2},
		"two have missed it":          {"0 old 1", "0 old 1", "0 new 3", "", "new", ns3},
		"one hangs":                   {"hangs", "0 old 1", "0 new 3", "", "new", ns3},
		"only the uninformed is left": {"1 new", "vanished", "hangs", "", "old", ns1},
		"Java's, by majority":         {"0 old", "0 new", "0 new", "", "new", ns2},
		"Java's, by who answers":      {"0 old", "0 old", "0 new", "hangs", "new", ns3},
		"one has missed a death":      {"0 old", "1 new", "1 new", "vanished", "new", ns2},
	} {
		play(t, name, func(t *testing.T, s *scene) {
			s.set(ns1, c.one, ns2, c.two, ns3, c.three, "old", c.old)
			elapse(2500 * time.Millisecond)
			for range 100 {
				began := time.Now()
				addr, err := s.Addr(t.Context(), "a")
				require.NoError(t, err)
				require.Equal(t, c.broker+":1", addr)
				resp, err := s.AskNameServers(codec.NewRequest(codec.ReqGetRouteInfoByTopic))
				require.NoError(t, err)
				require.Equal(t, c.routesFrom, resp.Remark)
				require.Less(t, time.Since(began), time.Second)
				elapse(170 * time.Millisecond)
			}
		})
	}
}

// A request to a name server times out after about as long as a failover takes, so the next one would delay just that news.
func TestNameServerThatHangsDelaysOnlyOneListing(t *testing.T) {
	for _, state := range []string{"hangs", "vanished"} {
		play(t, state, func(t *testing.T, s *scene) {
			s.set(ns1, state)
			elapse(2 * time.Second)
			for range 200 {
				began := time.Now()
				_, err := s.directories.reload(t.Context(), "")
				require.NoError(t, err)
				require.Zero(t, time.Since(began))
				elapse(70 * time.Millisecond)
			}
			s.set(ns1, "0 new 3")
			elapse(10 * time.Second)
			require.Equal(t, "new:1", (*s.brokers.Load())["a"].addr)
		})
	}
}

// A proxy asks every second whether a namespace has got a topic of its own, and the namespace's requests wait for that.
func TestNameServersThatHangDelayNoClientOfASharedTopic(t *testing.T) {
	for kind, state := range map[string]string{"Java's": "0 old", "Skylark's": "0 old 1 {}"} {
		play(t, kind, func(t *testing.T, s *scene) {
			s.set(ns1, "hangs", ns2, "vanished", ns3, state)
			elapse(3 * time.Second)
			for i := range 30 {
				began := time.Now()
				shadowed, err := s.Shadowed(t.Context(), "T", "live%T")
				require.NoError(t, err)
				require.False(t, shadowed)
				if i > 0 { // the first loads the route of T
					require.Zero(t, time.Since(began), "request %d", i)
				}
				elapse(170 * time.Millisecond)
			}
		})
	}
}

func TestRequestsLeaveAReplacedMasterThatDoesNotPassThemOn(t *testing.T) {
	for name, c := range map[string]struct {
		host, listed string
		connected    bool
		within       time.Duration // 0: the request stays
	}{
		"hung and replaced":       {"hangs", "0 new 3", true, 3 * time.Second},
		"vanished during a dial":  {"vanished", "0 new 3", false, 3 * time.Second},
		"replaced unawares":       {"unaware", "0 new 3", true, 3500 * time.Millisecond},
		"without slaves":          {"unaware", "0 old 1", true, 0},
		"a slave that is cut off": {"cut off", "0 new 3", true, 3500 * time.Millisecond},
		"slow":                    {"hangs", "0 old 1", true, 0},
		"handed over":             {"a slave", "0 new 3", true, 0},
	} {
		play(t, name, func(t *testing.T, s *scene) {
			via := client.New(s.ClientOptions())
			defer via.Close()
			if c.connected {
				_, err := s.Connect(t.Context(), via, "a")
				require.NoError(t, err)
			}
			s.set("old", c.host, ns1, "hangs")
			time.AfterFunc(2500*time.Millisecond, func() { s.set(ns2, c.listed, ns3, c.listed) })
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			sent := time.Now()
			conn, err := s.Connect(ctx, via, "a")
			if err == nil {
				_, err = conn.Call(ctx, codec.NewRequest(codec.ReqPopMessage))
			}
			if c.within == 0 {
				require.ErrorIs(t, err, client.ErrTimeout)
				return
			}
			require.True(t, Unavailable(nil, err) && s.AwaitSuccessor(ctx, "a", sent, PollWait))
			require.Less(t, time.Since(sent), c.within)
			require.NoError(t, s.Ready())
			require.False(t, s.AwaitSuccessor(ctx, "a", time.Now(), PollWait), "an error of the new master reaches the client")
		})
	}
}

func TestAddressThatPassesToAnotherBrokerName(t *testing.T) {
	play(t, "its former broker is away", func(t *testing.T, s *scene) {
		s.set(ns1, "b", ns2, "b", ns3, "b")
		elapse(2 * time.Second)
		_, err := s.Addr(t.Context(), "a")
		require.Equal(t, codec.RespBrokerNotExist, Code(err))
	})
	play(t, "its former broker has a newer epoch", func(t *testing.T, s *scene) {
		const listing = `b ,"a":{"brokerAddrs":{0:"new:1"}}`
		s.set(ns1, listing, ns2, listing, ns3, listing, "old", "unaware")
		elapse(2 * time.Second)
		via := client.New(s.ClientOptions())
		defer via.Close()
		conn, err := s.Connect(t.Context(), via, "b")
		require.NoError(t, err)
		elapse(time.Minute)
		require.NoError(t, conn.Err())
	})
}

// The controllers may need a second round to elect their own leader first.
func TestSlowFailoverOutlastsOnlyAPollsWait(t *testing.T) {
	for limit, want := range map[time.Duration]bool{PollWait: false, FailoverTime: true} {
		play(t, limit.String(), func(t *testing.T, s *scene) {
			s.set("old", "vanished", ns1, "1 new", ns2, "1 new", ns3, "1 new")
			elapse(time.Millisecond)
			defer time.AfterFunc(4500*time.Millisecond, func() { s.set(ns2, "0 new 3", ns3, "0 new 3") }).Stop()
			require.Equal(t, want, s.AwaitSuccessor(t.Context(), "a", time.Now(), limit))
		})
	}
}

func TestProxyThatNoBrokerServesIsNotReady(t *testing.T) {
	for _, state := range []string{"hangs", "vanished", "too few slaves"} {
		play(t, state, func(t *testing.T, s *scene) {
			s.set("old", state)
			elapse(4 * time.Second)
			require.NoError(t, s.Ready(), "for as long as a failover takes")
			elapse(2 * time.Second)
			require.ErrorContains(t, s.Ready(), "no broker serves this proxy; a at old:1")
			s.set("old", "", ns1, "hangs", ns2, "hangs", ns3, "hangs")
			elapse(10 * time.Second)
			require.NoError(t, s.Ready(), "without name servers")
		})
	}
}

// elapse lets virtual time pass.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
