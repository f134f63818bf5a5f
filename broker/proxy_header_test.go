package broker

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
	b := startGRPC(t, aclConf)
	b.addUser("app", "Topic:T Pub,Sub "+allowed, "Group:G Sub")
	remoting := func(port int, source string) *peer {
		return b.dialTo(balancer(t, b.engine.Addrs()[port].String(), source), client.Options{Credentials: credentials("app")})
	}
	sendGRPC := func(source string, secure *tls.Config) error {
		c, err := grpcclient.New(grpcclient.Options{Addr: balancer(t, b.GRPCAddr().String(), source), Topic: "T",
			Credentials: credentials("app"), TLS: secure, Timeout: time.Minute})
		require.NoError(t, err)
		defer c.Close()
		return errorOf(c.Send(t.Context(), c.NewMessage([]byte("m"))))
	}
	require.Error(t, sendGRPC(allowed, nil))
	require.Regexp(t, "WARN.*grpc.*127.0.0.1 is not in proxyProtocolTrustedNetworks", b.log.String())
	require.Regexp(t, "proxyProtocolTrustedNetworks.*neither", b.updateConfig("proxyProtocolTrustedNetworks=lb").Remark)
	permitted(t, b.updateConfig("proxyProtocolTrustedNetworks=127.0.0.0/8"))

	for port, secure := range []*tls.Config{nil, {InsecureSkipVerify: true}} {
		remoting(port, allowed).mustSend("T", 0, "", "m")
		forbidden(t, remoting(port, other).send("T", 0, "", []byte("m")))
		require.NoError(t, sendGRPC(allowed, secure))
		require.ErrorAs(t, sendGRPC(other, secure), new(grpcclient.StatusError))
	}
	b.waitQueue("T", 0, 4)
	for _, rec := range b.all("T", 0) {
		require.Equal(t, "["+allowed+"]:256", rec.BornHost.String())
	}
	b.eventually(func() bool { return strings.Contains(string(b.call(codec.ReqGetAuditLog, nil, nil).Body), other) })
	remoting(0, allowed).beat("member", consumer(t, "G", 1))
	list := b.call(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "G"}, nil)
	require.Contains(t, string(list.Body), allowed)

	permitted(t, b.updateConfig("proxyProtocolTrustedNetworks="))
	require.Error(t, sendGRPC(allowed, nil))
}
