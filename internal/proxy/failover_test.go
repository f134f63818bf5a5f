package proxy

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/proxy/remote"
	"skylark/internal/shared/backend"
)

// addHungBroker registers a master that answers nothing. The channel gets a value for each request but the proxy's probes.
func (s *system) addHungBroker(name string) <-chan struct{} {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(s, err)
	s.Cleanup(func() { _ = l.Close() })
	arrived := make(chan struct{}, 100)
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			client.NewConn(nc, client.Options{Handler: func(_ *client.Conn, req *codec.Command) *codec.Command {
				if req.Code != codec.ReqCheckClientConfig {
					arrived <- struct{}{}
				}
				return nil
			}})
		}
	}()
	_, err = s.admin.ask(codec.ReqRegisterBroker, &codec.RegisterBrokerRequestHeader{BrokerName: name,
		BrokerAddr: l.Addr().String(), HAServerAddr: l.Addr().String(), ClusterName: "DefaultCluster"}, &body.RegisterBrokerBody{})
	require.NoError(s, err)
	return arrived
}

func TestPollsAtAHungMasterEndWithoutMessages(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	arrived, p := s.addHungBroker("b"), s.addProxy("")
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
		codec.RespPollingTimeout: remote.NewRequest(codec.ReqPopMessage, pop),
		codec.RespSuccess: remote.NewRequest(codec.ReqNotification,
			&codec.NotificationRequestHeader{ConsumerGroup: "G", Topic: "T", PollTime: wait}),
		codec.RespServiceNotAvailable: remote.NewRequest(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T"}),
	} {
		response := make(chan *codec.Command, 1)
		responses[want] = response
		req.Set(codec.ExtBrokerName, "b")
		_, err := conn.Go(req, func(resp *codec.Command, _ error) { response <- resp })
		require.NoError(t, err)
	}
	received := make(chan error, 1)
	go func() {
		_, err := p.backend.Pop(t.Context(), &backend.Call{}, "b", pop, nil)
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
