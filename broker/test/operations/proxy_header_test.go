package operations_test

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/grpcclient"
)

// balancer returns an address that leads to target, after a PROXY protocol header that is written byte by byte.
func balancer(t *testing.T, target, source string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() { l.Close(); running.Wait() })
	running.Go(func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			out, err := net.Dial("tcp", target)
			if err != nil {
				t.Error(err)
				return
			}
			for _, b := range []byte("PROXY TCP6 " + source + " ::1 256 80\r\n") {
				out.Write([]byte{b})
			}
			running.Go(func() { io.Copy(in, out); in.Close() })
			running.Go(func() { io.Copy(out, in); out.Close() })
		}
	})
	return l.Addr().String()
}

func TestProxyHeaderNamesTheClient(t *testing.T) {
	const allowed, other = "2001:db8::7", "2001:db8::8"
	b := StartGRPC(t, ACLConf)
	b.AddUser("app", "Topic:T Pub,Sub "+allowed, "Group:G Sub")
	remoting := func(port int, source string) *Peer {
		return b.DialTo(balancer(t, b.Broker.Engine().Addrs()[port].String(), source),
			client.Options{Credentials: Credentials("app")})
	}
	sendGRPC := func(source string, secure *tls.Config) error {
		c, err := grpcclient.New(grpcclient.Options{Addr: balancer(t, b.GRPCAddr().String(), source), Topic: "T",
			Credentials: Credentials("app"), TLS: secure, Timeout: time.Minute})
		require.NoError(t, err)
		defer c.Close()
		return ErrorOf(c.Send(t.Context(), c.NewMessage([]byte("m"))))
	}
	require.Error(t, sendGRPC(allowed, nil))
	require.Regexp(t, "WARN.*grpc.*127.0.0.1 is not in proxyProtocolTrustedNetworks", b.Log.String())
	require.Regexp(t, "proxyProtocolTrustedNetworks.*neither", b.UpdateConfig("proxyProtocolTrustedNetworks=lb").Remark)
	Permitted(t, b.UpdateConfig("proxyProtocolTrustedNetworks=127.0.0.0/8"))

	for port, secure := range []*tls.Config{nil, {InsecureSkipVerify: true}} {
		remoting(port, allowed).MustSend("T", 0, "", "m")
		Forbidden(t, remoting(port, other).Send("T", 0, "", []byte("m")))
		require.NoError(t, sendGRPC(allowed, secure))
		require.ErrorAs(t, sendGRPC(other, secure), new(grpcclient.StatusError))
	}
	b.WaitQueue("T", 0, 4)
	for _, rec := range b.All("T", 0) {
		require.Equal(t, "["+allowed+"]:256", rec.BornHost.String())
	}
	b.Eventually(func() bool { return strings.Contains(string(b.Call(codec.ReqGetAuditLog, nil, nil).Body), other) })
	remoting(0, allowed).Beat("member", Consumer(t, "G", 1))
	list := b.Call(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "G"}, nil)
	require.Contains(t, string(list.Body), allowed)

	Permitted(t, b.UpdateConfig("proxyProtocolTrustedNetworks="))
	require.Error(t, sendGRPC(allowed, nil))
}
