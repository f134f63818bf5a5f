package collect

import "skylark/internal/shared/insight"

func (c *collector) mirrors() {
	up := c.Gauge("skylark_mirror_up", "1 while the last look at a mirror's source has succeeded.", "mirror")
	paused := c.Gauge("skylark_mirror_paused", "1 while a mirror is paused.", "mirror")
	behind := c.Gauge("skylark_mirror_lag_seconds", "How far a mirror is behind, or how long its source is silent.", "mirror")
	lag := c.Gauge("skylark_mirror_lag_messages", "Messages of the source that are not copied yet.", "mirror", "topic")
	failing := c.Gauge("skylark_mirror_failing_queues", "Queues that have stopped or cannot be copied.", "mirror")
	omitted := c.Gauge("skylark_mirror_omissions", "Topics, groups, brokers, users and purges that are left out.", "mirror")
	unsearchable := c.Gauge("skylark_mirror_unsearchable_topics", "Topics whose removed queues cannot be searched.", "mirror")
	copied := c.Counter("skylark_mirror_copied_total", "Messages that a mirror has copied.", "mirror")
	if c.Self.IsSlave() {
		return
	}
	for _, m := range c.Mirrors {
		if m.Ended {
			continue
		}
		up.Flag(m.Connected, m.Name)
		paused.Flag(m.Paused, m.Name)
		behind.Max(float64(m.LagMillis)/1000, m.Name)
		omitted.Add(int64(len(m.Omitted)), m.Name)
		failing.Add(0, m.Name) // the alert adds it to the omissions, also without topics
		unsearchable.Add(int64(m.Unsearchable), m.Name)
		copied.Add(m.Copied, m.Name)
		for _, t := range m.Topics {
			if failing.Add(int64(len(t.Queues)), m.Name); t.State != insight.Detached {
				lag.Add(t.Lag, m.Name, t.Name)
			}
		}
	}
}
