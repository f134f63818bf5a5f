package mirror_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/internal/vfs"
)

// While the source's name servers are away, a mirror uses the last address of the master.
func TestMirrorCopiesNothingFromAStrangerAtItsSourcesAddress(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		stranger := Start(t, Setup{Virtual: true, Network: source.Setup.Network, FS: vfs.NewMem(),
			Conf: "brokerName=other\n"})
		stranger.CreateTopic("T", 2, 6)
		stranger.CreateGroup("g", nil)
		stranger.SendN("T", 0, 10)
		stranger.SendN("T", 1, 10)
		stranger.Commit("g", "T", 0, 9)

		var inherited atomic.Bool
		var conns atomic.Pointer[context.Context] // its end closes those that were made so far
		renew := func() context.CancelFunc {
			ctx, cancel := context.WithCancel(t.Context())
			conns.Store(&ctx)
			return cancel
		}
		cut, dialer := renew(), target.Setup.Namesrv
		target.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if inherited.Load() && addr == source.Namesrv {
				return nil, net.ErrClosed
			} else if inherited.Load() && addr == source.Addr().String() {
				addr = stranger.Addr().String()
			}
			c, err := dialer.DialContext(ctx, network, addr)
			if err == nil {
				context.AfterFunc(*conns.Load(), func() { _ = c.Close() }) // it may be closed already
			}
			return c, err
		})
		inherit := func(on bool) {
			inherited.Store(on)
			old := cut
			cut = renew()
			old()
			Elapse(time.Minute)
		}
		target.Instance = target.Restart()
		source.SendN("T", 0, 10)
		source.Commit("g", "T", 0, 3)
		target.Mirror(source.Creation("T"))

		inherit(true)
		requireCopy(t, source, target, "T", 1, 0)
		require.Equal(t, 3, target.OffsetOf("T"))

		source.SendN("T", 1, 2)
		inherit(false)
		requireCopy(t, source, target, "T", 0, 10)
		requireCopy(t, source, target, "T", 1, 2)
		target.RequireHealthy()
	})
}
