package messaging_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

// Queues are locked for one client of a group at a time, until it lets go or is silent for a minute.
func TestQueueLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		q := []body.MessageQueue{b.Self.Queue("T", 0), b.Self.Queue("T", 1), b.Self.Queue("T", 2)}
		require.ElementsMatch(t, q[:2], b.Lock("G", "c1", q[:2]...))
		require.ElementsMatch(t, q[2:], b.Lock("G", "c2", q...))
		require.ElementsMatch(t, q, b.Lock("H", "c2", q...), "another group")
		b.Unlock("G", "c2", q[0])
		require.ElementsMatch(t, q[2:], b.Lock("G", "c2", q...), "what is somebody else's is not unlocked")
		b.Unlock("G", "c1", q[0])
		require.ElementsMatch(t, []body.MessageQueue{q[0], q[2]}, b.Lock("G", "c2", q...))
		time.Sleep(50 * time.Second)
		require.ElementsMatch(t, q[1:2], b.Lock("G", "c1", q...), "renewed")
		time.Sleep(30 * time.Second)
		require.ElementsMatch(t, []body.MessageQueue{q[0], q[2]}, b.Lock("G", "c3", q...), "c2 was silent too long")
		require.Empty(t, b.Lock("G", "c3"))
	})
}

// told waits until a client is told to rebalance.
func told(p *Peer, groupName string) {
	p.T.Helper()
	select {
	case req := <-p.Requests:
		require.Equal(p.T, codec.ReqNotifyConsumerIDsChanged, req.Code)
		require.Equal(p.T, groupName, req.Get("consumerGroup"))
	case <-time.After(time.Hour): // virtual time
		require.FailNow(p.T, "nobody told")
	}
}

// With queueLockReleaseOnClose a queue is handed over at once: who was refused it is told when its owner gives it up,
// leaves the group, or dies.
func TestQueuesAreHandedOver(t *testing.T) {
	f := func(give func(b *Instance, owner *Peer, q body.MessageQueue)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			b := Virtual(t, "queueLockReleaseOnClose=true\n")
			owner, next := b.Dial(), b.Dial()
			owner.Beat("c1", Consumer(t, "G", 1, "T *"))
			next.Beat("c2", Consumer(t, "G", 1, "T *"))
			q := b.Self.Queue("T", 0)
			require.Len(t, owner.Lock("G", "c1", q), 1)
			require.Empty(t, next.Lock("G", "c2", q))
			synctest.Wait()
			next.Notices()
			begin := time.Now()
			give(b, owner, q)
			told(next, "G")
			require.Len(t, next.Lock("G", "c2", q), 1)
			require.Less(t, time.Since(begin), 100*time.Millisecond)
		})
	}
	f(func(b *Instance, owner *Peer, q body.MessageQueue) { owner.Unlock("G", "c1", q) })
	f(func(b *Instance, owner *Peer, q body.MessageQueue) { owner.Conn.Close() })
	f(func(b *Instance, owner *Peer, q body.MessageQueue) {
		owner.MustCall(codec.ReqUnregisterClient, &codec.UnregisterClientRequestHeader{ClientID: "c1", ConsumerGroup: "G"}, nil)
	})
}

// By default a lock outlives the connection and the membership of its owner, as with Java's broker.
func TestLocksOutliveTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		owner, next := b.Dial(), b.Dial()
		owner.Beat("c1", Consumer(t, "G", 1, "T *"))
		next.Beat("c2", Consumer(t, "G", 1, "T *"))
		q := b.Self.Queue("T", 0)
		require.Len(t, owner.Lock("G", "c1", q), 1)
		owner.MustCall(codec.ReqUnregisterClient, &codec.UnregisterClientRequestHeader{ClientID: "c1", ConsumerGroup: "G"}, nil)
		owner.Conn.Close()
		for range 3 {
			synctest.Wait()
			next.Notices()
			require.Empty(t, next.Lock("G", "c2", q))
			time.Sleep(19 * time.Second)
			next.Beat("c2", Consumer(t, "G", 1, "T *"))
		}
		time.Sleep(5 * time.Second)
		require.Equal(t, []string{"G"}, next.Notices(), "told when it expires")
		require.Len(t, next.Lock("G", "c2", q), 1)
	})
}

// An owner that keeps a queue others want is reminded, so that it looks whether the queue is its own.
func TestOwnersAreReminded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		owner, next := b.Dial(), b.Dial()
		owner.Beat("c1", Consumer(t, "G", 1, "T *"))
		next.Beat("c2", Consumer(t, "G", 1, "T *"))
		q := b.Self.Queue("T", 0)
		require.Len(t, owner.Lock("G", "c1", q), 1)
		synctest.Wait()
		owner.Notices()
		require.Empty(t, next.Lock("G", "c2", q))
		time.Sleep(2500 * time.Millisecond)
		require.Equal(t, []string{"G"}, owner.Notices(), "after a second")
		time.Sleep(2 * time.Second)
		require.Equal(t, []string{"G"}, owner.Notices(), "and after three")
		require.Equal(t, "1", b.RuntimeInfo()["queueLocksContested"])
		owner.Unlock("G", "c1", q)
		require.Equal(t, "0", b.RuntimeInfo()["queueLocksContested"])
		told(next, "G")
	})
}

// A client that has another connection keeps its queues when one ends.
func TestLocksOfAClientWithTwoConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "queueLockReleaseOnClose=true\n")
		old, fresh, other := b.Dial(), b.Dial(), b.Dial()
		q := b.Self.Queue("T", 0)
		old.Beat("c1", Consumer(t, "G", 1, "T *"))
		require.Len(t, old.Lock("G", "c1", q), 1)
		fresh.Beat("c1", Consumer(t, "G", 1, "T *"))
		old.Conn.Close()
		synctest.Wait()
		require.Equal(t, "c1", b.Locks.Owner("G", q))
		require.Empty(t, other.Lock("G", "c2", q))
		fresh.Conn.Close()
		synctest.Wait()
		require.Empty(t, b.Locks.Owner("G", q))
	})
}

// A client that has gone on to another connection leaves no ghost: the old one is dropped, though it never ended.
func TestGhosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		ghost, fresh := b.Dial(), b.Dial()
		ghost.Beat("c1", Consumer(t, "G", 1, "T *"))
		for range 3 {
			time.Sleep(30 * time.Second)
			fresh.Beat("c1", Consumer(t, "G", 1, "T *"))
		}
		synctest.Wait()
		members := b.Clients.Consumers().Get("G").Clients()
		require.Len(t, members, 1)
		require.Equal(t, fresh.LocalAddr().String(), members[0].Conn.RemoteAddr().String())
		require.Equal(t, "1", b.RuntimeInfo()["consumerGhostsTotal"])
		require.Contains(t, b.Log.String(), "member is a ghost")

		// Two that live are both kept, and named.
		twin := b.Dial()
		for range 6 {
			twin.Beat("c1", Consumer(t, "G", 1, "T *"))
			time.Sleep(15 * time.Second)
			fresh.Beat("c1", Consumer(t, "G", 1, "T *"))
			time.Sleep(15 * time.Second)
		}
		require.Len(t, b.Clients.Consumers().Get("G").Clients(), 2)
		require.Equal(t, "1", b.RuntimeInfo()["consumerClientIdTwiceTotal"], "said once")
	})
}

// The Go client sends its heartbeats through one proxy after the other, and a gRPC client through all of them.
func TestOneConsumerOnTwoConnectionsCausesNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.CreateTopic("T", 1, 6)
		dial := func(started *atomic.Int64, protocol string) *Peer {
			p := b.Dial()
			p.Serve = func(req *codec.Command) *codec.Command {
				resp := codec.NewResponse(req, codec.RespSuccess, "json: unsupported value: NaN")
				if started.Load() != 0 {
					resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{Properties: map[string]string{
						"protocol": protocol, body.RunningConsumerStartTimestamp: fmt.Sprint(started.Load())}})
				}
				return resp
			}
			return p
		}
		alternate := func(group string, peers ...*Peer) string {
			for _, p := range slices.Repeat(peers, 3) {
				Permitted(t, p.CallJSON(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: "c",
					ProducerDataSet: []*body.ProducerData{{GroupName: codec.InnerProducerGroup}},
					ConsumerDataSet: []*body.ConsumerData{{GroupName: group, ConsumeType: body.ConsumePassively}}}))
				Elapse(2 * time.Second)
			}
			return b.RuntimeInfo()["consumerClientIdTwiceTotal"]
		}
		var one, two atomic.Int64
		one.Store(1000)
		first, second, twin := dial(&one, ""), dial(&one, ""), dial(&two, "")
		require.Equal(t, "0", alternate("G", first, second))
		require.Equal(t, "0", alternate("G", first, second, twin), "it cannot report yet")
		require.NotContains(t, b.Log.String(), "same client id")
		two.Store(2000)
		require.Equal(t, "1", alternate("G", first, second, twin))
		require.Contains(t, b.Log.String(), "same client id")
		require.Equal(t, "1", alternate("P", dial(&one, "gRPC"), dial(&two, "gRPC")))
	})
}

func lockRequest(t *testing.T, code int, clientID string, queues ...body.MessageQueue) *codec.Command {
	data, err := body.Encode(&body.LockBatchRequestBody{ConsumerGroup: "G", ClientID: clientID, MQSet: queues})
	require.NoError(t, err)
	return Request(code, nil, data)
}

// After a reset, Java's consumer gives its queue up one-way and at once asks for it again.
func TestUnlockDoesNotUndoTheNextLock(t *testing.T) {
	b := StartBroker(t, "")
	q := b.Self.Queue("T", 0)
	unlock, lock := lockRequest(t, codec.ReqUnlockBatchMQ, "c1", q), lockRequest(t, codec.ReqLockBatchMQ, "c1", q)
	for i := range 2000 {
		require.NoError(t, b.Oneway(unlock.Clone()))
		Permitted(t, b.Do(lock.Clone()))
		require.Empty(t, b.Lock("G", "c2", q), "round %d", i)
	}
}

// Proxies read their users through the same pool.
func TestSilentMembersHoldNoAdminWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "adminBrokerThreadPoolNums=1\n")
		for range 2 {
			p := b.Dial()
			p.Serve = func(*codec.Command) *codec.Command { return nil }
			Permitted(t, p.CallJSON(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: "c",
				ConsumerDataSet: []*body.ConsumerData{{GroupName: "G", ConsumeType: body.ConsumePassively}}}))
		}
		tool, answer := b.Dial(), make(chan *codec.Command, 1)
		go func() {
			answer <- tool.Call(codec.ReqInspectGroup, &insight.GroupHeader{Group: "G", Members: new(true)}, nil)
		}()
		synctest.Wait()
		began := time.Now()
		Permitted(t, b.Call(codec.ReqGetAuditLog, nil, nil))
		waited := time.Since(began)
		require.Contains(t, string((<-answer).Body), "sharedIds")
		require.Zero(t, waited)
	})
}
