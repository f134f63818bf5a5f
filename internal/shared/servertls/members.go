package servertls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/shared/reqtable"
	"skylark/internal/tlsio"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// serverConn is an accepted connection that knows whether its peer belongs to the cluster.
type serverConn struct {
	*tls.Conn
	members *x509.CertPool // nil without mutual TLS
	member  bool
	tokens  bool
}

// HandshakeContext also verifies membership, so that no event loop has to.
func (c *serverConn) HandshakeContext(ctx context.Context) error {
	err := c.Conn.HandshakeContext(ctx)
	c.member = err == nil && c.members != nil &&
		verify(c.ConnectionState().PeerCertificates, c.members, x509.ExtKeyUsageClientAuth) == nil
	c.tokens = c.member && c.ConnectionState().NegotiatedProtocol == tokenProtocol
	return err
}

// IsMember reports whether the peer has shown a certificate from an authority in tls.cluster.trustCertPath.
func IsMember(c reactor.Conn) bool {
	sc := serverConnOf(c)
	return sc != nil && sc.member
}

// MayUseTokens reports whether the peer is a member that has agreed on tokens.
func MayUseTokens(c reactor.Conn) bool {
	sc := serverConnOf(c)
	return sc != nil && sc.tokens
}

func serverConnOf(c reactor.Conn) (sc *serverConn) {
	if secured, ok := c.(interface{ TLS() net.Conn }); ok {
		sc, _ = secured.TLS().(*serverConn)
	}
	return sc
}

// TakesTokens reports whether a connection of Dialer leads to a member of the cluster that takes tokens.
func TakesTokens(nc net.Conn) bool {
	secured, ok := nc.(*tlsio.Conn)
	return ok && secured.ConnectionState().NegotiatedProtocol == tokenProtocol
}

// RequiresMembers reports whether tls.cluster.mode is require.
func (t *TLS) RequiresMembers() bool { return t.settings.cluster == clusterRequire }

// MembersOnly returns the interceptor that enforces tls.cluster.mode=require. Anybody may send the requests for which public
// returns true; nil means none.
func (t *TLS) MembersOnly(public func(*reqtable.Row) bool) reqtable.Interceptor {
	if !t.RequiresMembers() {
		return reqtable.Interceptor{}
	}
	var gate logGate
	return reqtable.Interceptor{Admit: func(r *rpc.Request, row *reqtable.Row) bool {
		if public != nil && public(row) || IsMember(r.Conn()) {
			return true
		}
		if gate.allow() {
			t.log.Warn("request refused: no cluster certificate", "request", codec.RequestCodeName(row.Code),
				"remote", r.Conn().RemoteAddr())
		}
		r.ReplyError(codec.RespNoPermission, "this request needs TLS with a cluster certificate (tls.cluster.mode=require)")
		return false
	}}
}

// logGate allows one line a second.
type logGate struct{ second atomic.Int64 }

func (g *logGate) allow() bool {
	now := time.Now().Unix()
	return g.second.Swap(now) != now
}
