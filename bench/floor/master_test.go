package main

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/bench"
	"skylark/reactor"
	"skylark/reactor/std"
)

func start(t *testing.T, followers int) (*master, string) {
	m := newMaster(make([]byte, pulledBytes+1<<20), followers)
	e := std.New(reactor.Options{Listen: []string{"127.0.0.1:0"}, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, e.Start(m))
	t.Cleanup(func() { require.NoError(t, e.Stop(context.Background())) })
	return m, e.Addrs()[0].String()
}

func load(t *testing.T, addr string, kind bench.Kind) *bench.Report {
	o := bench.DefaultOptions(kind)
	o.Broker, o.Count, o.Loop, o.Timeout = addr, 2000, kind == bench.Consume, time.Minute
	r, err := bench.Run(t.Context(), o)
	require.NoError(t, err)
	require.Empty(t, r.Failures)
	return r
}

func TestFloorServesTheLoadGenerator(t *testing.T) {
	_, addr := start(t, 0)
	require.EqualValues(t, 2000, load(t, addr, bench.Produce).Messages)
	pulled := load(t, addr, bench.Consume)
	require.Equal(t, pulledRecords*pulled.Requests, pulled.Messages)
}

func TestSendsWaitForTheFollowers(t *testing.T) {
	var ended sync.WaitGroup
	t.Cleanup(ended.Wait)
	m, addr := start(t, 2)
	for range 2 {
		c, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		ended.Go(func() {
			defer c.Close()
			_ = follow(c, make([]byte, 1<<20)) // it ends with the master
		})
	}
	require.Eventually(t, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.followers) == 2
	}, time.Minute, time.Millisecond)
	require.EqualValues(t, 2000, load(t, addr, bench.Produce).Messages)
	m.mu.Lock()
	defer m.mu.Unlock()
	require.Equal(t, []int{2000 * recordBytes, 2000 * recordBytes}, m.copied)
}
