package brokertest

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// FakeNamesrv answers what brokers ask of name servers; it is a client.Dialer.
type FakeNamesrv struct {
	t      *testing.T
	mu     sync.Mutex
	Down   map[string]bool // addresses that refuse connections
	Mute   bool            // nothing is answered
	Served []*codec.Command
	Order  map[string]string
	Master string // named in answers to registrations
	Route  *body.TopicRouteData
	Conns  []*client.Conn
}

func NewNamesrv(t *testing.T) *FakeNamesrv {
	n := &FakeNamesrv{t: t, Down: map[string]bool{}}
	t.Cleanup(func() {
		for _, c := range n.Conns {
			c.Close()
		}
	})
	return n
}

func (n *FakeNamesrv) DialContext(_ context.Context, _, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.Down[address] {
		return nil, errors.New("connection refused")
	}
	ours, theirs := net.Pipe()
	n.Conns = append(n.Conns, client.NewConn(theirs, client.Options{Handler: n.serve}))
	return ours, nil
}

func (n *FakeNamesrv) serve(_ *client.Conn, req *codec.Command) *codec.Command {
	n.mu.Lock()
	defer n.mu.Unlock()
	if req.Code != codec.ReqGetRouteInfoByTopic && req.Code != codec.ReqGetBrokerClusterInfo {
		n.Served = append(n.Served, req.Clone())
	}
	if n.Mute {
		return nil
	}
	answer := codec.NewResponse(req, codec.RespSuccess, "")
	var v any
	switch req.Code {
	case codec.ReqRegisterBroker:
		if v = (&body.KVTable{Table: n.Order}); n.Master != "" {
			codec.EncodeHeader(answer, &codec.RegisterBrokerResponseHeader{MasterAddr: n.Master})
		}
	case codec.ReqGetRouteInfoByTopic:
		if n.Route == nil {
			return codec.NewResponse(req, codec.RespTopicNotExist, "no route")
		}
		v = n.Route
	default:
		return answer
	}
	data, err := body.Encode(v)
	require.NoError(n.t, err)
	answer.Body = data
	return answer
}

// Take returns the requests since the last call, except for lookups.
func (n *FakeNamesrv) Take() []*codec.Command {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := n.Served
	n.Served = nil
	return out
}

func (n *FakeNamesrv) Set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// Registered are the topics of a registration with their permissions.
func Registered(t *testing.T, req *codec.Command) map[string]int32 {
	t.Helper()
	require.Equal(t, codec.ReqRegisterBroker, req.Code)
	var reg body.RegisterBrokerBody
	require.NoError(t, body.Decode(req.Body, &reg))
	out := map[string]int32{}
	for name, c := range reg.TopicConfigSerializeWrapper.TopicConfigTable {
		out[name] = c.Perm
	}
	return out
}
