package cluster

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/proxy/internal/upstream"
)

// halfPipe reads from one pipe and writes to another, which it can close alone.
type halfPipe struct {
	net.Conn
	out net.Conn
}

func (p halfPipe) Write(b []byte) (int, error) { return p.out.Write(b) }

func (p halfPipe) CloseWrite() error { return p.out.Close() }

// abandon ends the context of a poll that a broker has got. broker acts once it has read the end of the connection.
func abandon(t *testing.T, broker func(out net.Conn, req *codec.Command)) (resp *codec.Command, err error) {
	proxyIn, brokerOut := net.Pipe()
	brokerIn, proxyOut := net.Pipe()
	polls := newPollLinks(client.Options{Dialer: client.DialerFunc(func(context.Context, string, string) (net.Conn, error) {
		return halfPipe{proxyIn, proxyOut}, nil
	})})
	defer proxyOut.Close()
	req := codec.NewRequest(codec.ReqPopMessage)
	go func() {
		_, _ = io.Copy(io.Discard, brokerIn)
		broker(brokerOut, req)
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	resp, err = polls.poll(ctx, pollKey{}, time.Hour,
		func(ctx context.Context, via *client.Client) (upstream.Link, error) {
			conn, err := via.Conn(ctx, "broker:1")
			return upstream.Link{Conn: conn}, err
		},
		func(ctx context.Context, conn upstream.Link) (*codec.Command, error) { return conn.Call(ctx, req) })
	synctest.Wait()
	_, closed := brokerOut.Write([]byte{0})
	require.ErrorIs(t, closed, io.ErrClosedPipe)
	return resp, err
}

func TestWithdrawnPollGetsTheResponseThatWasOnItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resp, err := abandon(t, func(out net.Conn, req *codec.Command) {
			_, _ = out.Write(codec.NewResponse(req, codec.RespSuccess, "FOUND").AppendTo(nil))
		})
		require.NoError(t, err)
		require.Equal(t, "FOUND", resp.Remark)
	})
}

func TestWithdrawnPollEndsWithItsBrokerOrAfterALimit(t *testing.T) {
	f := func(broker func(net.Conn, *codec.Command), wait time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := abandon(t, broker)
			require.Error(t, err)
			require.Equal(t, time.Second+wait, time.Since(began))
		})
	}
	f(func(out net.Conn, _ *codec.Command) { _ = out.Close() }, 0)
	f(func(net.Conn, *codec.Command) {}, withdrawTime)
}
