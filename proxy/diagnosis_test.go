package proxy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// diagnose returns a line for each finding.
func (s *system) diagnose(user client.Credentials, group string) string {
	c := ops.NewClient(nil, waitLimit)
	defer func() { _ = c.Close() }()
	d, err := ops.NewSession(ops.Target{Client: c, NameServers: []string{s.namesrv}, User: user}).
		DiagnoseGroup(s.Context(), &ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: group}, Window: "1ms"})
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, f := range d.Findings {
		lines = append(lines, strings.TrimSpace(string(f.Cause)+" "+f.Detail))
	}
	return strings.Join(lines, "\n")
}

func subscriber(group string) *body.HeartbeatData {
	return &body.HeartbeatData{ClientID: "one", ProducerDataSet: []*body.ProducerData{{GroupName: codec.InnerProducerGroup}},
		ConsumerDataSet: []*body.ConsumerData{{GroupName: group, ConsumeType: body.ConsumePassively,
			MessageModel: body.Clustering, SubscriptionDataSet: []*body.SubscriptionData{{Topic: "T", SubString: "tag"}}}}}
}

func TestDiagnosisTellsAClientThatMovesFromTwoWithOneID(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	first, second := s.addProxy(enforcing).RemotingAddr(), s.addProxy(enforcing).RemotingAddr()
	connect := func(addr, started string) {
		c := s.dial(addr, client.Options{Credentials: alice, Handler: func(_ *client.Conn, req *codec.Command) *codec.Command {
			if started == "" {
				return nil
			}
			resp := codec.NewResponse(req, codec.RespSuccess, "")
			resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{
				Properties: map[string]string{body.RunningConsumerStartTimestamp: started},
				MQTable:    map[body.MessageQueue]*body.ProcessQueueInfo{{Topic: "T", BrokerName: "a"}: {}}})
			return resp
		}})
		require.NoError(t, c.Heartbeat(t.Context(), addr, subscriber("G")))
	}
	connect(first, "1000")
	connect(second, "1000")
	require.Equal(t, "healthy", s.diagnose(root, "G"))
	connect(first, "") // its host is gone
	connect(second, "1000")
	require.Equal(t, "healthy", s.diagnose(root, "G"))
	connect(second, "2000")
	require.Regexp(t, `^shared-client-id one is connected from [\d.:]+, [\d.:]+$`, s.diagnose(root, "G"))
}
