package reactortest

import (
	"crypto/tls"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/reactor"
)

const (
	textHeader   = "PROXY TCP6 2001:db8::7 ::1 256 80\r\n"
	binaryHeader = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x10\xc0\x00\x02\x07\x0a\x00\x00\x02\x01\x00\x00\x50\x04\x00\x01x"
)

// headed puts head into its first write.
type headed struct {
	net.Conn
	head string
}

func (c *headed) Write(p []byte) (int, error) {
	_, err := c.Conn.Write(append([]byte(c.head), p...))
	c.head = ""
	return len(p), err
}

func testProxyHeader(t *testing.T, h Harness) {
	r := start(t, h, reactor.Options{TLS: serverTLS(t), TrustsProxy: netip.Addr.IsLoopback, Loops: 1})
	direct := r.dial()
	require.Equal(t, direct.nc.LocalAddr().String(), r.opened(direct).RemoteAddr().String())
	for header, source := range map[string]string{textHeader: "[2001:db8::7]:256", binaryHeader: "192.0.2.7:256"} {
		for i := range 2 * (len(header) + 1) {
			c, cut := r.dial(), i/2
			c.write([]byte(header[:cut]))
			direct.call("echo", nil) // lets the engine read the first part alone
			var nc net.Conn = &headed{c.nc, header[cut:]}
			if i%2 == 1 {
				nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
			}
			sc := r.opened(r.client(nc))
			require.Equal(t, source, sc.RemoteAddr().String())
			require.Equal(t, r.engine.Addrs()[0], sc.LocalAddr())
		}
	}
}

func testProxyHeaderRefused(t *testing.T, h Harness) {
	refused := func(o reactor.Options, input, logged string) {
		r := start(t, h, o)
		c := r.dial()
		c.write([]byte(input))
		c.expectEnd()
		eventually(t, func() bool { return r.logged(logged) && r.engine.Connections() == 0 }, logged)
	}
	frame, trusts := string(appendFrame(nil, "echo", nil)), netip.Addr.IsLoopback
	refused(reactor.Options{}, textHeader+frame, "proxyProtocolTrustedNetworks")
	refused(reactor.Options{TrustsProxy: netip.Addr.IsPrivate}, binaryHeader+frame, "proxyProtocolTrustedNetworks")
	refused(reactor.Options{TrustsProxy: trusts}, "PROXY TCP9\r\n"+frame, "want TCP4")
	refused(reactor.Options{TrustsProxy: trusts}, binaryHeader+textHeader+frame, "remote=192.0.2.7:256")
	refused(reactor.Options{TrustsProxy: trusts, HandshakeTimeout: 20 * time.Millisecond}, "PROXY T", "took too long")
	refused(reactor.Options{TrustsProxy: trusts, TLS: serverTLS(t), RequireTLS: true}, textHeader+frame, "TLS is required")

	r := start(t, h, reactor.Options{TrustsProxy: trusts, MaxHandshakes: 2, HandshakeTimeout: time.Hour})
	for range 3 {
		r.dial().write([]byte("PROXY T"))
	}
	eventually(t, func() bool { return r.logged("too many") && r.engine.Connections() == 2 }, "one is closed")
}
