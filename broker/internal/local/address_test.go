package local

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/testkit/testconf"
)

// Which address is advertised, and why.
func TestAdvertise(t *testing.T) {
	set := func(conf string) *config.Set {
		t.Helper()
		return testconf.Load(t, config.NewBrokerSet(), conf)
	}
	f := func(conf, text, host, why, ha string) {
		t.Helper()
		s := set(conf)
		a, err := newResolver().advertise(s, 10911)
		require.NoError(t, err)
		require.Equal(t, text, a.Text)
		require.Equal(t, netip.MustParseAddrPort(host), a.Host)
		require.Contains(t, a.Why, why)
		h, err := newResolver().advertiseHA(s, a, 10912)
		require.NoError(t, err)
		require.Equal(t, ha, h.Text)
	}
	f("brokerIP1=10.0.0.1\n", "10.0.0.1:10911", "10.0.0.1:10911", "brokerIP1", "10.0.0.1:10912")
	f("brokerIP1=10.0.0.1\nbrokerIP2=10.0.0.2\n", "10.0.0.1:10911", "10.0.0.1:10911", "brokerIP1",
		"10.0.0.2:10912")
	f("brokerIP1=fe80::1\n", "[fe80::1]:10911", "[fe80::1]:10911", "brokerIP1", "[fe80::1]:10912")
	f("brokerIP1=10.0.0.1\nadvertiseAddr=192.0.2.1:7000\n", "192.0.2.1:7000", "192.0.2.1:7000", "advertiseAddr",
		"192.0.2.1:10912")
	f("advertiseAddr=192.0.2.1:7000\nhaAdvertiseAddr=192.0.2.2:7001\n", "192.0.2.1:7000", "192.0.2.1:7000",
		"advertiseAddr", "192.0.2.2:7001")

	a, err := newResolver().advertise(set("advertiseAddr=localhost:7000\n"), 1)
	require.NoError(t, err)
	require.Equal(t, "localhost:7000", a.Text, "clients get the name")
	require.True(t, a.Host.Addr().IsLoopback())

	a, err = newResolver().advertise(set(""), 10911)
	require.NoError(t, err)
	require.NotEmpty(t, a.Why)
	require.False(t, a.Host.Addr().IsUnspecified())
	require.Equal(t, a.Host.String(), a.Text)
}

func TestDNSLagsAfterTheStart(t *testing.T) {
	const pod, never = "pod-0.brokers.ns.svc.cluster.local", time.Hour
	own, _ := localAddr()
	none, old, public := netip.Addr{}, netip.MustParseAddr("10.254.253.252"), netip.MustParseAddr("203.0.113.9")
	f := func(name string, before netip.Addr, lag, wait time.Duration, atStart, later netip.Addr) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			set, began := config.NewBrokerSet(), time.Now()
			set.Override("brokerIP1", name)
			s := New(set, nil, 0)
			s.WaitForNames(t.Context(), slog.New(slog.DiscardHandler))
			s.names.hostname = "pod-0"
			s.names.lookUp = func(context.Context, string, string) ([]netip.Addr, error) {
				if time.Since(began) >= lag {
					return []netip.Addr{old, own}, nil
				} else if before == none {
					return nil, errors.New("no such host")
				}
				return []netip.Addr{before}, nil
			}
			require.Equal(t, atStart == none, s.Advertise(10911) != nil)
			require.Equal(t, wait, time.Since(began))
			require.Equal(t, atStart, s.StoreHost().Addr())
			s.FollowName(t.Context())
			require.Equal(t, later, s.StoreHost().Addr())
		})
	}
	f(pod, none, 35*time.Second, 35*time.Second, own, own)
	f(pod, old, never, 0, own, own)
	f("typo", none, never, time.Minute, none, none)
	f("broker", old, time.Second, 0, old, own)
	f("broker", old, 30*time.Second, 0, old, own)
	f("pod-0.ns.svc", old, never, 0, old, old)
	f("pod-0.example.com", public, never, 0, public, public)
}

func TestAReplicaUnderAControllerKeepsItsRoute(t *testing.T) {
	set := config.NewBrokerSet()
	set.Override("enableControllerMode", "true")
	set.Override("controllerAddr", "::1:9878")
	s := New(set, nil, 0)
	require.NoError(t, s.Advertise(10911))
	changes, err := set.Apply(map[string]string{"brokerIP1": "localhost", "listenPort": "32768"}, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"brokerIP1", "listenPort"}, changes.RestartKeys())
	require.False(t, s.Reroute())
}

func TestWaitForDNSEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set, began := config.NewBrokerSet(), time.Now()
		set.Override("brokerIP1", "late")
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		s := New(set, nil, 0)
		s.WaitForNames(ctx, slog.New(slog.DiscardHandler))
		s.names.lookUp = func(context.Context, string, string) ([]netip.Addr, error) { return nil, errors.New("no such host") }
		require.ErrorIs(t, s.Advertise(10911), context.Canceled)
		require.Equal(t, time.Second, time.Since(began))
	})
}
