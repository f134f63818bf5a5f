package mqadmin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/testkit/short"
)

// moveSite has three brokers, and the topic S with queue 0 on broker-a and queue 1 on broker-b.
type moveSite struct {
	*site
	addrs map[string]string
	acked [2][]string // bodies by queue
}

func newMoveSite(t *testing.T) *moveSite {
	s := &moveSite{site: newSite(t)}
	s.addrs = map[string]string{"broker-a": s.BrokerAddr()}
	for _, name := range []string{"broker-b", "broker-c"} {
		s.addrs[name], _ = s.addBroker("brokerName=" + name)
	}
	s.play("updateStaticTopic -b broker-a,broker-b -t S -qn 2 | new mapping")
	return s
}

// plan returns a map file with the given leader for each queue.
func (s *moveSite) plan(leaders ...string) string {
	change := s.begin()
	for id, name := range leaders {
		change.assign(int32(id), name)
	}
	file, err := change.save("new", ".after")
	require.NoError(s.t, err)
	return file
}

type hookedConn struct {
	net.Conn
	before func() error
}

func (c hookedConn) Write(p []byte) (int, error) {
	if err := c.before(); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// move applies a map file. before runs ahead of each request, counted from 1, and can make it fail.
func (s *moveSite) move(file string, before func(n int32) error) error {
	var calls atomic.Int32
	hooked := ops.NewClient(client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return hookedConn{conn, func() error { return before(calls.Add(1)) }}, err
	}), time.Minute)
	defer hooked.Close()
	return remapStaticTopic(&call{Session: ops.NewSession(ops.Target{Client: hooked, NameServers: []string{s.NamesrvAddr()}}),
		options: options{"topic": "S", "mapFile": file, "forceReplace": "true"}, ctx: s.t.Context(), out: io.Discard})
}

func undisturbed(int32) error { return nil }

// offer sends to each queue at every broker, as producers with routes of any age do. It returns how many were taken.
func (s *moveSite) offer() (taken [2]int) {
	for id := range s.acked {
		for _, addr := range s.addrs {
			text := fmt.Sprint(id, "-", len(s.acked[id]))
			req := client.NewSend(&codec.SendMessageHeader{Topic: []byte("S"), QueueID: int32(id)}, []byte(text))
			if _, err := s.client.Do(s.t.Context(), addr, req); err == nil {
				s.acked[id] = append(s.acked[id], text)
				taken[id]++
			} else {
				assert.True(s.t, client.IsResponse(err, codec.RespNotLeaderForQueue), err)
			}
		}
	}
	return taken
}

// requireAcked reads both queues at their leaders. repeats allows the second copy of a send that a move has overtaken.
func (s *moveSite) requireAcked(repeats bool, leaders ...string) {
	require.Equal(s.t, [2]int{1, 1}, s.offer())
	for id, name := range leaders {
		require.EventuallyWithT(s.t, func(t *assert.CollectT) {
			var got []string
			for _, m := range s.readQueue(t, s.addrs[name], int32(id)) {
				if _, text, _ := strings.Cut(m, ":"); !repeats || !slices.Contains(got, text) {
					got = append(got, text)
				}
			}
			require.Equal(t, s.acked[id], got)
		}, time.Minute, 5*time.Millisecond)
	}
}

func TestMoveFollowsAReset(t *testing.T) {
	s := newMoveSite(t)
	s.offer()
	s.play("updateSubGroup -c DefaultCluster -g g | success")
	s.play("resetOffsetByTime -g g -t S -s 0 | broker-a")
	require.NoError(t, s.move(s.plan("broker-c", "broker-a"), undisturbed))
	s.requireAcked(false, "broker-c", "broker-a")
}

func TestSwapIsFinishedAfterAnyCall(t *testing.T) {
	s, leaders := newMoveSite(t), []string{"broker-a", "broker-b"}
	for cut, done := int32(1), false; !done; cut += short.Pick[int32](9, 1) {
		slices.Reverse(leaders)
		file := s.plan(leaders...)
		err := s.move(file, func(n int32) error {
			if n >= cut {
				return errors.New("cut off")
			}
			return nil
		})
		s.offer()
		if done = err == nil; !done {
			require.Less(t, cut, int32(100), err)
			if _, after, ok := strings.Cut(err.Error(), "-mf "); ok {
				file = after
			}
			s.play("remappingStaticTopic -t S -mf FILE | new mapping", "FILE", file)
		}
		require.Equal(t, [2]int{1, 1}, s.offer())
	}
	s.requireAcked(false, leaders...)
}

func TestConcurrentMovesHideNothing(t *testing.T) {
	f := func(name string, rivalLeaders ...string) {
		t.Run(name, func(t *testing.T) {
			s := newMoveSite(t)
			home, ours, rival := s.plan(), s.plan("broker-c", "broker-b"), s.plan(rivalLeaders...)
			for at, met := int32(1), true; met; at += short.Pick[int32](9, 1) {
				met = false
				_ = s.move(ours, func(n int32) error { // it may lose
					if n == at {
						met = true
						assert.NoError(t, s.move(rival, undisturbed))
					}
					return nil
				})
				require.Equal(t, [2]int{1, 1}, s.offer(), "leaders after a rival at call %d", at)
				require.NoError(t, s.move(home, undisturbed))
			}
			s.requireAcked(false, "broker-a", "broker-b")
		})
	}
	f("one queue to two brokers", "broker-b", "broker-b")
	f("two queues to one broker", "broker-a", "broker-c")
}

func TestSendsDuringMovesKeepTheirOrder(t *testing.T) {
	s, leaders := newMoveSite(t), []string{"broker-a", "broker-b"}
	ctx, stop := context.WithCancel(t.Context())
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop()
	rounds := make(chan struct{})
	producer.Go(func() {
		for ctx.Err() == nil {
			s.offer()
			select {
			case rounds <- struct{}{}:
			default:
			}
		}
	})
	for range 4 {
		slices.Reverse(leaders)
		require.NoError(t, s.move(s.plan(leaders...), func(int32) error { <-rounds; return nil }))
	}
	stop()
	producer.Wait()
	s.requireAcked(true, leaders...)
}

func TestSessionSendsToLogicalQueues(t *testing.T) {
	s := newMoveSite(t)
	require.NoError(t, s.move(s.plan("broker-c", "broker-a"), undisturbed))
	c := s.begin().call
	send := func(queue *int32) (*ops.Plan, error) {
		return c.perform(c.SendMessage(c.ctx, &ops.SendArgs{TopicArgs: ops.TopicArgs{Topic: "S"}, Body: "x", Queue: queue}))
	}
	for _, queue := range slices.Repeat([]*int32{nil, new(int32(0)), new(int32(1))}, 8) {
		plan, err := send(queue)
		require.NoError(t, err)
		require.True(t, queue == nil || *queue == plan.Sent.Queue)
		require.Equal(t, []string{"broker-c", "broker-a"}[plan.Sent.Queue], plan.Sent.Broker)
	}
	_, err := send(new(int32(2)))
	require.ErrorContains(t, err, "no such queue")
}
