package brokertest

import (
	"context"
	"net"
	"time"

	"skylark/client"
	"skylark/reactor/mem"
)

// SlowDialer makes connections on which each write takes some virtual time.
func SlowDialer(network *mem.Network, latency time.Duration) client.Dialer {
	return client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := network.Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return slowConn{conn, latency}, nil
	})
}

type slowConn struct {
	net.Conn
	latency time.Duration
}

func (c slowConn) Write(p []byte) (int, error) {
	time.Sleep(c.latency)
	return c.Conn.Write(p)
}
