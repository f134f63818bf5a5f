package upstream

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/referral"
)

// The broker a mirrors one of the name "former", which is at the host source.
func TestALinkNamesTheBrokerThatItReaches(t *testing.T) {
	play(t, "the switch ends during the dial", func(t *testing.T, s *scene) {
		enter := func(stage referral.Stage) {
			s.detours.Store(&detours{"former": {target: "a",
				Referral: &referral.Referral{Stage: stage, Source: "former", Addrs: map[int64]string{codec.MasterID: "source:1"}}}})
		}
		via := client.New(client.Options{Dialer: client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
			enter(referral.Switched)
			return s.DialContext(ctx, "tcp", addr)
		})})
		defer via.Close()
		connect := func() (host, addressee string) {
			link, err := s.Connect(t.Context(), via, "former")
			require.NoError(t, err)
			resp, err := link.Call(t.Context(), codec.NewRequest(codec.ReqGetMaxOffset))
			require.NoError(t, err)
			return resp.Remark, link.Addressee
		}
		enter(referral.Draining)
		host, addressee := connect()
		require.Equal(t, []string{"source", "former"}, []string{host, addressee})
		host, addressee = connect()
		require.Equal(t, []string{"old", "a"}, []string{host, addressee})
	})
}
