package collect

import "time"

func (c *collector) horizons() {
	kept := c.Gauge("skylark_topic_retention_seconds", "Age from which a topic's reserve.time hides messages.", "topic")
	purged := c.Gauge("skylark_topic_purged_before_timestamp_seconds",
		"Store time before which a purge or an earlier reserve.time has dropped messages.", "topic")
	c.Manage.EachHorizon(func(topic string, retention time.Duration, purgedBefore int64) {
		if retention > 0 {
			kept.Max(retention.Seconds(), topic)
		}
		if purgedBefore > 0 {
			purged.Max(float64(purgedBefore)/1000, topic)
		}
	})
}
