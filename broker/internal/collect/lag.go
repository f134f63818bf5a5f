package collect

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"skylark/internal/metrics"
	"skylark/internal/shared/insight"
)

// backlog is a group's lag in one topic.
type backlog struct {
	topic, group          string
	passedOver            int64
	lag, ready            int64
	lagMillis, waitMillis int64
	queues                []queueLag // those that are behind
	expiry                insight.Expiry
}

type queueLag struct {
	id          int32
	lag, millis int64
}

// backlogs returns the largest first, so that the limit of series hides the groups that matter least.
func (c *collector) backlogs() (all []backlog) {
	open, expiry := c.Manage.Unacked("", 0), c.Manage.Expiries()
	for _, g := range c.Groups.All() {
		c.Manage.EachQueue(g.Name, open, func(q insight.Queue) {
			if q.ID == 0 {
				all = append(all, backlog{topic: q.Topic, group: g.Name})
			}
			if q.PassedOver != nil {
				all[len(all)-1].passedOver += q.PassedOver.Count
			}
			if q.Lag == 0 {
				return
			}
			b, ready, waited := &all[len(all)-1], q.Ready(), q.LagMillis
			if q.ByKey != nil && q.ByKey.Held > 0 {
				waited = c.age(q.Topic, q.ID, q.ByKey.FirstHeld)
			} else if ready != q.Lag {
				waited = c.age(q.Topic, q.ID, q.Delivered)
			}
			b.lag, b.ready = b.lag+q.Lag, b.ready+ready
			b.lagMillis, b.waitMillis = max(b.lagMillis, q.LagMillis), max(b.waitMillis, waited)
			b.expiry = b.expiry.Earlier(expiry(q))
			b.queues = append(b.queues, queueLag{q.ID, q.Lag, q.LagMillis})
		})
	}
	slices.SortFunc(all, func(a, b backlog) int {
		if a.lag != b.lag {
			return cmp.Compare(b.lag, a.lag)
		}
		return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.topic, b.topic))
	})
	return all
}

// lag is left to the master: a slave's offsets are seconds old, and a sum over the brokers would count the lag twice.
func (c *collector) lag() {
	if c.Self.DeliveryPaused() {
		return
	}
	gauge := func(name, help string) *metrics.Family { return c.Gauge(name, help, groupLabels...) }
	lag := gauge("rocketmq_consumer_lag_messages", "Stored messages that the group has not finished.")
	age := gauge("rocketmq_consumer_lag_latency", "Age of the oldest unfinished message in milliseconds.").In("milliseconds")
	inflight := gauge("rocketmq_consumer_inflight_messages", "Messages that are delivered and not finished.")
	ready := gauge("rocketmq_consumer_ready_messages", "Messages that are not delivered yet.")
	wait := gauge("rocketmq_consumer_queueing_latency", "Age of the oldest ready message in milliseconds.").In("milliseconds")
	byQueue := []string{"topic", "consumer_group", "queue_id"}
	queueLag := c.Gauge("skylark_queue_lag_messages", "Lag in a queue, if it has any.", byQueue...)
	queueAge := c.Gauge("skylark_queue_lag_seconds", "Age of a queue's oldest unfinished message.", byQueue...)
	passedOver := c.Gauge("skylark_passed_over_messages", "Messages that one member wanted and another's filter left out.",
		"topic", "consumer_group")
	all := c.backlogs()
	for _, b := range all {
		passedOver.Add(b.passedOver, b.topic, b.group)
		v := c.groupValues(b.topic, b.group)
		lag.Add(b.lag, v[:]...)
		age.Max(float64(b.lagMillis), v[:]...)
		inflight.Add(b.lag-b.ready, v[:]...)
		ready.Add(b.ready, v[:]...)
		wait.Max(float64(b.waitMillis), v[:]...)
		for _, q := range b.queues {
			id := strconv.Itoa(int(q.id))
			queueLag.Add(q.lag, b.topic, b.group, id)
			queueAge.Max(float64(q.millis)/1000, b.topic, b.group, id)
		}
	}
	c.expiries(all)
}
