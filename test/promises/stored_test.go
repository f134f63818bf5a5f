package promises

import (
	"archive/zip"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/clock"
	"skylark/internal/testkit/launch"
	"skylark/namesrv"
	"skylark/reactor/gnet"
	"skylark/test/internal/rig"
)

// shiftedClock runs at the date of a fixture, so the tests do not depend on its age.
type shiftedClock struct {
	clock.Clock
	shiftMillis int64
}

func clockAt(millis int64) shiftedClock {
	return shiftedClock{clock.System, millis - clock.System.Millis()}
}

func (c shiftedClock) Millis() int64 { return c.Clock.Millis() + c.shiftMillis }

// eachFixture runs test for what each release left after a clean stop and after kill -9.
func eachFixture(t *testing.T, releases []string, prefix string,
	write func(t *testing.T, archive string, end func(*launch.Process) error), test func(*testing.T, string)) {
	t.Parallel()
	ends := map[string]func(*launch.Process) error{"stopped": (*launch.Process).Stop, "killed": (*launch.Process).Kill}
	for _, release := range releases {
		for name, end := range ends {
			t.Run(release+"-"+name, func(t *testing.T) {
				t.Parallel()
				archive := filepath.Join("testdata", release, prefix+name+".zip")
				if *record != "" {
					write(t, archive, end)
				}
				test(t, archive)
			})
		}
	}
}

func TestStoredDataOpensWhole(t *testing.T) {
	eachFixture(t, releases(t), "", recordFixture, func(t *testing.T, archive string) {
		l := newLayout(t)
		m := unpack(t, archive, l.dir)
		startCoordinators(t, l)
		t.Run("at once", func(t *testing.T) {
			s := startBroker(t, l, m.Millis+1000, noChecks)
			s.awaitMaster()
			s.checkStored(m)
			s.checkStillWaiting()
		})
		t.Run("when due", func(t *testing.T) {
			s := startBroker(t, l, m.Millis+2*dueAfter.Milliseconds(), quickChecks)
			s.awaitMaster()
			s.checkStored(m)
			s.checkDelivered()
			require.EqualValues(t, messageCount/queueCount, s.send("plain", 0, "next").QueueOffset)
		})
	})
}

// How often the broker asks about open transactions.
const (
	noChecks    = "transactionCheckInterval=3600000"
	quickChecks = "transactionCheckInterval=200\ntransactionCheckMax=1000"
)

func (s session) checkStillWaiting() {
	require.ElementsMatch(s.t, []string{"committed", "past delay", "past timer"},
		s.bodies(s.records("waiting", 0)))
	require.Empty(s.t, s.pop().Body)
}

func unpack(t *testing.T, archive, dir string) (m manifest) {
	r, err := zip.OpenReader(archive)
	require.NoError(t, err)
	defer r.Close()
	require.NoError(t, os.CopyFS(dir, r))
	data, err := os.ReadFile(filepath.Join(dir, "manifest.json"))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &m))
	return m
}

func logger(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
}

type server interface {
	Start() error
	Close(context.Context) error
}

func serve(t *testing.T, s server) {
	require.NoError(t, s.Start())
	t.Cleanup(func() { require.NoError(t, s.Close(context.Background())) })
}

// startCoordinators starts the name server and the controllers, and checks their state before a broker can renew it.
func startCoordinators(t *testing.T, l layout) {
	n, err := namesrv.New(namesrv.Options{Config: load(t, config.NewNamesrvSet(), l.namesrvConfig()), Log: logger(t)})
	require.NoError(t, err)
	serve(t, n)
	for i := range l.controllers {
		c, err := controller.New(controller.Options{Config: load(t, config.NewControllerSet(), l.controllerConfig(i)),
			Log: logger(t), Dialer: l.dialer})
		require.NoError(t, err)
		serve(t, c)
	}
	s := newSession(t, l, clock.System.Millis, nil)
	kv := s.do(rig.Local(l.namesrv), request(codec.ReqGetKVConfig, "namespace", "space", "key", "key"))
	require.Equal(t, "value", kv.Get("value"))
	require.Equal(t, l.nextID, s.nextBrokerID())
}

func startBroker(t *testing.T, l layout, millis int64, conf string) session {
	c := clockAt(millis)
	b, err := broker.New(broker.Options{Config: load(t, config.NewBrokerSet(), l.brokerConfig()+conf), Clock: c,
		Log: logger(t), NewEngine: gnet.New, Dialer: l.dialer})
	require.NoError(t, err)
	serve(t, b)
	return newSession(t, l, c.Millis, commitWhenAsked)
}

func commitWhenAsked(c *client.Conn, req *codec.Command) *codec.Command {
	var h codec.CheckTransactionStateRequestHeader
	if req.Code == codec.ReqCheckTransactionState && codec.DecodeHeader(req, &h) == nil {
		// The broker asks again if this fails.
		_ = c.Oneway(endTransaction(h.TranStateTableOffset, h.CommitLogOffset, codec.SysFlagTransactionCommit))
	}
	return nil
}

func (s session) checkStored(m manifest) {
	t := s.t
	for q, want := range m.Queues {
		require.Equal(t, want, s.records("plain", int32(q)), "queue %d", q)
	}
	for i := range messageCount {
		found := s.do(s.broker, request(codec.ReqQueryMessage, "topic", "plain", "key", fmt.Sprint("key", i), "maxNum", 8,
			"beginTimestamp", 0, "endTimestamp", int64(math.MaxInt64)))
		require.Equal(t, []string{fmt.Sprint("message ", i)}, s.bodies(found.Body))
	}
	committed := s.do(s.broker, request(codec.ReqQueryConsumerOffset, "consumerGroup", "readers", "topic", "plain",
		"queueId", 1))
	require.Equal(t, fmt.Sprint(consumerOffset), committed.Get("offset"))
	group, err := s.GroupConfig(t.Context(), s.broker, "readers")
	require.NoError(t, err)
	require.EqualValues(t, 5, group.RetryMaxTimes)
	require.Subset(t, s.epochs(), m.Epochs)
	require.Equal(t, s.layout.nextID, s.nextBrokerID(), "the broker keeps its identity")
}

func (s session) checkDelivered() {
	require.NoError(s.t, s.Heartbeat(s.t.Context(), s.broker, &body.HeartbeatData{ClientID: "client",
		ProducerDataSet: []*body.ProducerData{{GroupName: "producers"}}}))
	want := []string{"committed", "past delay", "past timer", "delay", "timer", "half"}
	s.await("waiting messages arrive", func() bool { return len(s.bodies(s.records("waiting", 0))) >= len(want) })
	var popped []string
	s.await("the popped message returns", func() bool {
		popped = append(popped, s.bodies(s.pop().Body)...)
		return slices.Contains(popped, "open")
	})
	require.Equal(s.t, []string{"open"}, popped)
	require.ElementsMatch(s.t, want, s.bodies(s.records("waiting", 0)))
}
