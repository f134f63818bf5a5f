package grpcserver

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/budget"
	"skylark/internal/shared/backend"
)

// hungBroker is a backend and its session.
type hungBroker struct {
	backend.Backend
	register func()
}

func (hungBroker) Group(ctx context.Context, _ string) (*body.SubscriptionGroupConfig, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (b hungBroker) Heartbeat(context.Context, *backend.Call, codec.LanguageCode, *body.HeartbeatData) error {
	b.register()
	return nil
}

func (hungBroker) Close() {}

func TestHungBrokerLetsNoHeartbeatTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{Config: config.NewProxySet(), Backend: hungBroker{}, Log: slog.New(slog.DiscardHandler)})
		defer s.Close(context.Background())
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // as in the SDKs
		defer cancel()
		cn := &conn{}
		cn.open(budget.New(budget.DefaultLimitBytes), io.NopCloser(nil), 1<<20)
		c := &call{Call: backend.Call{Account: cn.account}, ctx: ctx, conn: cn, key: clientKey{id: "c"}}
		cl, err := s.client(c)
		require.NoError(t, err)
		cl.session = hungBroker{register: func() { time.Sleep(2 * time.Second) }} // the limit of a cluster's session
		cl.groups.Store(&body.HeartbeatData{ConsumerDataSet: []*body.ConsumerData{{GroupName: "G"}}})
		cl.stream.Store(&telemetryStream{call: c, writing: make(chan struct{}, 1)})
		_, err = s.heartbeat(c, &v2.HeartbeatRequest{})
		require.NoError(t, err)
		require.NoError(t, ctx.Err())
	})
}
