package collect

import (
	"skylark/internal/rate"
	"skylark/internal/shared/access"
)

func (c *collector) limits() {
	labels := []string{"kind", "name", "limit"}
	limit := c.Gauge("skylark_limit", "The limit of a topic, group or user.", labels...)
	hits := c.Counter("skylark_limited_requests_total", "Requests that a limit has refused or held.", labels...)
	open := c.Gauge("skylark_user_connections", "Connections of a user who has a limit on them.", "user")
	add := func(value, reached int64, labels ...string) {
		if value > 0 {
			limit.Add(value, labels...)
			hits.Add(reached, labels...)
		}
	}
	c.Access.EachLimited(func(name string, l access.Limits, u *access.Usage) {
		add(l.SendRate, u.Messages.Refused(), "user", name, rate.SendRate)
		add(l.SendBytes, u.Bytes.Refused(), "user", name, rate.SendBytes)
		add(l.Connections, u.RefusedConnections.Load(), "user", name, rate.Connections)
		if l.Connections > 0 {
			open.Add(u.Connections.Load(), name)
		}
	})
	for _, t := range c.Topics.Limited() {
		add(t.SendLimit.PerSecond, t.SendLimit.Refused(), "topic", t.Name, rate.SendRate)
	}
	for _, g := range c.Groups.All() {
		u := g.ReceiveLimit.Usage()
		add(u.PerSecond, u.Held, "group", g.Name, rate.ReceiveRate)
	}
}
