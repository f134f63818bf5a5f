package collect

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/metrics"
	"skylark/internal/shared/insight"
)

// progress is the queues of each group.
type progress map[string][]insight.Queue

func (progress) RuntimeInfo() map[string]string { return nil }

func (progress) EachHorizon(func(string, time.Duration, int64)) {}

func (progress) Unacked(string, codec.QueueOffset) map[pop.GroupQueue]pop.Unacked { return nil }

func (progress) Expiries() func(insight.Queue) insight.Expiry {
	return func(q insight.Queue) insight.Expiry { return q.Expiry }
}

func (p progress) EachQueue(group string, _ map[pop.GroupQueue]pop.Unacked, visit func(insight.Queue)) {
	for _, q := range p[group] {
		visit(q)
	}
}

// scrapeLag returns the values of each family, in the order of its series.
func scrapeLag(e *servicetest.Env) map[string][]float64 {
	e.Groups.FindAll([]string{"fast", "slow"})
	s, values := metrics.Scrape{Limit: 10}, map[string][]float64{}
	o := Options{Self: e.Self, Store: e.Store, Topics: e.Topics, Groups: e.Groups, Manage: progress{
		"fast": {{Topic: "T", End: 10, Delivered: 10}},
		"slow": {
			{Topic: "T", End: 10, Delivered: 7, Lag: 5, LagMillis: 4000},
			{Topic: "T", ID: 1, End: 1, Lag: 1, LagMillis: 500},
		},
	}}
	(&collector{Options: o, Node: s.Node("broker", "a")}).lag()
	for _, f := range s.Families {
		for _, series := range f.Series {
			values[f.Name] = append(values[f.Name], series.Value)
		}
	}
	return values
}

func TestLagSumsQueuesAndListsTheLargestFirst(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		require.Equal(t, map[string][]float64{
			"rocketmq_consumer_lag_messages":      {6, 0},
			"rocketmq_consumer_inflight_messages": {2, 0},
			"rocketmq_consumer_ready_messages":    {4, 0},
			"rocketmq_consumer_lag_latency":       {4000, 0},
			"rocketmq_consumer_queueing_latency":  {500, 0},
			"skylark_queue_lag_messages":          {5, 1},
			"skylark_queue_lag_seconds":           {4, 0.5},
			"skylark_passed_over_messages":        {0, 0},
		}, scrapeLag(e))
	})
}

func TestSlaveReportsLagOnlyWhileItActsAsMaster(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		e.Store.Follow()
		require.Empty(t, scrapeLag(e))
		e.Self.Acting.Store(true)
		require.Equal(t, []float64{6, 0}, scrapeLag(e)["rocketmq_consumer_lag_messages"])
	})
}
