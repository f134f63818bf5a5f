package proxy_test

import (
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/backend"
)

// addHungBroker registers a master that answers nothing. The channel gets each request but the proxy's probes and the
// questions about topics, which the real brokers put too.
func (s *system) addHungBroker(name string) <-chan *codec.Command {
	arrived := make(chan *codec.Command, 100)
	s.addMaster(name, func(_ *client.Conn, req *codec.Command) *codec.Command {
		if req.Code != codec.ReqCheckClientConfig && req.Code != codec.ReqGetTopicConfig {
			arrived <- req
		}
		return nil
	})
	return arrived
}

// addNewMaster registers a master that lets another broker serve. It refuses its first pops and acks for want of slaves.
func (s *system) addNewMaster(name, other string) {
	var pops, acks atomic.Int32
	addr := s.addr(other)
	s.addMaster(name, func(_ *client.Conn, req *codec.Command) *codec.Command {
		refusal := codec.NewResponse(req, codec.RespSystemError, "no slave yet")
		if req.Code == codec.ReqPopMessage && pops.Add(1) <= 2 ||
			(req.Code == codec.ReqAckMessage || req.Code == codec.ReqBatchAckMessage) && acks.Add(1) <= 2 {
			return refusal
		}
		resp, err := s.admin.For(other).Call(s.Context(), addr, req.Clone())
		if err != nil {
			return refusal
		}
		resp.Opaque = req.Opaque
		return resp
	})
}

func (s *system) addMaster(name string, serve func(*client.Conn, *codec.Command) *codec.Command) {
	s.addMasterOf("DefaultCluster", name, serve)
}

// addMasterOf has serve answer the proxy. It does not see the real brokers, which ask for its consumers at any time.
func (s *system) addMasterOf(cluster, name string, serve func(*client.Conn, *codec.Command) *codec.Command) {
	handler := func(c *client.Conn, req *codec.Command) *codec.Command {
		if req.Code != codec.ReqGetAllConsumerOffset && req.Code != codec.ReqListReaders {
			return serve(c, req)
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body = []byte("{}")
		return resp
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(s, err)
	s.Cleanup(func() { _ = l.Close() })
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			client.NewConn(nc, client.Options{Handler: handler})
		}
	}()
	s.registerMaster(cluster, name, l.Addr().String())
}

func (s *system) registerMaster(cluster, name, addr string) {
	_, err := s.admin.ask(codec.ReqRegisterBroker, &codec.RegisterBrokerRequestHeader{BrokerName: name, BrokerAddr: addr,
		HAServerAddr: addr, ClusterName: cluster}, &body.RegisterBrokerBody{})
	require.NoError(s, err)
}

// The successor has the pop of one group, whose response is lost, and lacks the ack of another.
func TestFailoverLeavesNoOrderedQueueLocked(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	arrived, p := s.addHungBroker("b"), s.addProxy("")
	for range 2 {
		_, err := s.direct("a").send("a", "T", "")
		require.NoError(t, err)
	}
	s.awaitStored("a", 2)
	const invisible = 3_600_000
	pop := func(broker, group string) backend.Popped {
		popped, err := p.Backend().Pop(t.Context(), &backend.Call{}, broker, &codec.PopMessageRequestHeader{ConsumerGroup: group,
			Topic: "T", QueueID: -1, MaxMsgNums: 1, InvisibleTime: invisible, PollTime: 20_000, Order: true}, nil)
		assert.NoError(t, err)
		return popped
	}
	first, lost, acked := pop("a", "Acks"), make(chan backend.Popped, 1), make(chan error, 1)
	go func() { lost <- pop("b", "Pops") }()
	_, err := s.admin.For("a").Do(t.Context(), s.addr("a"), <-arrived)
	require.NoError(t, err)
	go func() {
		errs := make([]error, 1)
		p.Backend().Ack(t.Context(), &backend.Call{}, "b", []codec.AckMessageRequestHeader{{ConsumerGroup: "Acks", Topic: "T",
			ExtraInfo: fmt.Sprintf("0 %d %d %d 0 a 0 0", first.Header.PopTime, invisible, codec.PopOrderReviveQueue)}}, errs)
		acked <- errs[0]
	}()
	<-arrived

	s.addNewMaster("b", "a")
	assert.Equal(t, first.Records, (<-lost).Records)
	require.NoError(t, <-acked)
	next, err := codec.ParseRecord(pop("b", "Acks").Records, true)
	require.NoError(t, err)
	require.EqualValues(t, 1, next.QueueOffset)
}

func TestPollsAtAHungMasterEndWithoutMessages(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	arrived, p := s.addHungBroker("b"), s.addProxy("")
	s.addTopic("a", "New", "MIXED") // makes a ask b, which must not count as a poll
	conn, err := s.admin.Conn(t.Context(), p.RemotingAddr())
	require.NoError(t, err)
	const wait = 600_000
	pop := &codec.PopMessageRequestHeader{ConsumerGroup: "G", Topic: "T", PollTime: wait}
	pull := codec.NewRequest(codec.ReqPullMessage)
	for _, field := range []string{"consumerGroup", "topic", "queueId", "queueOffset", "maxMsgNums", "sysFlag", "commitOffset",
		"subVersion"} {
		pull.Set(field, "2")
	}
	pull.SetInt("suspendTimeoutMillis", wait)
	responses := map[int]chan *codec.Command{}
	for want, req := range map[int]*codec.Command{
		codec.RespPullNotFound:   pull,
		codec.RespPollingTimeout: protocol.NewRequest(codec.ReqPopMessage, pop),
		codec.RespSuccess: protocol.NewRequest(codec.ReqNotification,
			&codec.NotificationRequestHeader{ConsumerGroup: "G", Topic: "T", PollTime: wait}),
		codec.RespServiceNotAvailable: protocol.NewRequest(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T"}),
	} {
		response := make(chan *codec.Command, 1)
		responses[want] = response
		req.Set(codec.ExtBrokerName, "b")
		_, err := conn.Go(req, func(resp *codec.Command, _ error) { response <- resp })
		require.NoError(t, err)
	}
	received := make(chan error, 1)
	go func() {
		_, err := p.Backend().Pop(t.Context(), &backend.Call{}, "b", pop, nil)
		received <- err
	}()
	s.eventually(func() bool { return len(arrived) == len(responses)+1 })

	s.addBroker("b", "")
	s.eventually(func() bool { return len(received) == 1 })
	require.NoError(t, <-received)
	for want, response := range responses {
		s.eventually(func() bool { return len(response) == 1 })
		resp := <-response
		require.Equal(t, want, resp.Code, resp.Remark)
		if want == codec.RespPullNotFound {
			require.Equal(t, "2", resp.Get("nextBeginOffset"))
		}
	}
	_, err = s.dial(p.RemotingAddr(), client.Options{}).send("b", "T", "")
	require.NoError(t, err)
}

// Any answer would fix a lite pull consumer at an end that no master has checked. After an error, it asks for the end again.
func TestFailoverMakesNewLiteConsumerAskForTheEndAgain(t *testing.T) {
	t.Parallel()
	s, arrived := newSystem(t, ""), make(chan struct{}, 4)
	s.addMaster("b", func(_ *client.Conn, req *codec.Command) *codec.Command {
		if req.Code == codec.ReqPullMessage {
			arrived <- struct{}{}
			return nil
		} else if req.Code == codec.ReqCheckClientConfig {
			return nil
		}
		return codec.NewResponse(req, codec.RespSuccess, "")
	})
	conn, err := s.admin.Conn(t.Context(), s.addProxy("").RemotingAddr())
	require.NoError(t, err)
	begin := func(req *codec.Command) <-chan int {
		code := make(chan int, 1)
		req.Set(codec.ExtBrokerName, "b")
		_, err := conn.Go(req, func(resp *codec.Command, _ error) {
			defer close(code)
			if resp != nil {
				code <- resp.Code
			}
		})
		require.NoError(t, err)
		return code
	}
	ask := func(code int, id int32) {
		require.Zero(t, <-begin(protocol.NewRequest(code, &codec.TopicQueueRequestHeader{Topic: "T", QueueID: id})))
	}
	pull := func(group string, id int32) <-chan int {
		req := codec.NewRequest(codec.ReqPullMessage)
		(&codec.PullMessageHeader{ConsumerGroup: []byte(group), Topic: []byte("T"), QueueID: id, MaxMsgNums: 1,
			SysFlag: codec.PullFlagLitePull | codec.PullFlagSuspend | codec.PullFlagSubscription, Subscription: []byte("*"),
			SuspendTimeoutMillis: 20_000}).Encode(req)
		return begin(req)
	}
	ask(codec.ReqGetMinOffset, 2)
	for id := range int32(3) {
		ask(codec.ReqGetMaxOffset, id)
	}
	beat := codec.NewRequest(codec.ReqHeartBeat)
	beat.Body, _ = body.Encode(&body.HeartbeatData{ClientID: "c", ConsumerDataSet: []*body.ConsumerData{
		{GroupName: "H", ConsumeType: body.ConsumeActively, MessageModel: body.Clustering},
		{GroupName: "Shared", ConsumeType: body.ConsumeActively, MessageModel: body.Clustering}}})
	require.Zero(t, <-begin(beat))
	require.Zero(t, <-begin(protocol.NewRequest(codec.ReqUnregisterClient,
		&codec.UnregisterClientRequestHeader{ClientID: "c", ConsumerGroup: "H"})))
	interrupted, otherGroup, clustering, afterSeek := pull("G", 1), pull("H", 1), pull("Shared", 1), pull("G", 2)
	for range cap(arrived) {
		<-arrived
	}

	s.addBroker("b", "")
	assert.Equal(t, codec.RespServiceNotAvailable, <-interrupted)
	assert.Equal(t, codec.RespServiceNotAvailable, <-otherGroup)
	assert.Equal(t, codec.RespPullNotFound, <-clustering, "it would ask for a later end")
	assert.Equal(t, codec.RespPullNotFound, <-afterSeek, "an error would undo the seek")
	assert.Equal(t, codec.RespServiceNotAvailable, <-pull("G", 0), "the former master has answered its query")
	ask(codec.ReqGetMaxOffset, 0)
	assert.Equal(t, codec.RespPullRetryImmediately, <-pull("G", 0))
	assert.Equal(t, codec.RespServiceNotAvailable, <-pull("H", 0), "the later query may be another group's")
	ask(codec.ReqGetMaxOffset, 0)
	assert.Equal(t, codec.RespPullRetryImmediately, <-pull("H", 0))
}
