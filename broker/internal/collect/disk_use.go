package collect

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"skylark/internal/metrics"
)

const (
	// largestTopics have series of their own for their disk use. The rest is summed under otherTopics, which is no legal name.
	largestTopics, otherTopics = 1000, "(other)"
	// usageTimeout is how long a scrape waits for the store to count its log.
	usageTimeout = 200 * time.Millisecond
)

func (c *collector) diskUse() {
	c.Gauge("skylark_commitlog_limit_bytes", "commitLogMaxBytes; 0 is no limit.").Add(c.Config.Own().CommitLogMaxBytes)
	over := c.Gauge("skylark_commitlog_over_limit_bytes", "Excess of a log whose first file is still needed.", "held_by")
	for _, by := range []string{"waiting", "archive", "replication"} {
		over.Add(0, by)
	}
	c.fromInfo("commitLogOverLimitBytes", over, c.info["commitLogHeldBy"])
	uncounted := c.Store.TopicBytes(usageTimeout, func(log, archived map[string]int64) {
		addLargest(c.Gauge("skylark_topic_log_bytes", "Bytes of a topic in the log.", "topic"), log)
		addLargest(c.Gauge("skylark_topic_archive_bytes", "Bytes of a topic in archives.", "topic"), archived)
	})
	c.Gauge("skylark_commitlog_uncounted_bytes", "Bytes that skylark_topic_log_bytes does not cover yet.").Add(uncounted)
}

// addLargest needs memory only for largestTopics, however many topics there are.
func addLargest(f *metrics.Family, bytes map[string]int64) {
	type size struct {
		topic string
		bytes int64
	}
	var top []size
	var rest int64
	order := func(a, b size) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), strings.Compare(a.topic, b.topic)) }
	for topic, n := range bytes {
		if rest += n; len(top) < largestTopics || order(size{topic, n}, top[len(top)-1]) < 0 {
			top = top[:min(len(top), largestTopics-1)]
			at, _ := slices.BinarySearchFunc(top, size{topic, n}, order)
			top = slices.Insert(top, at, size{topic, n})
		}
	}
	for _, s := range top {
		f.Add(s.bytes, s.topic)
		rest -= s.bytes
	}
	if rest > 0 {
		f.Add(rest, otherTopics)
	}
}

// expiries warns of unread messages that are about to be deleted. The nearest losses keep their own series.
func (c *collector) expiries(all []backlog) {
	labels := []string{"topic", "consumer_group", "cause"}
	left := c.Gauge("skylark_unread_expiry_seconds", "Estimated time until the group loses an unread message.", labels...)
	soon := c.Gauge("skylark_unread_expiring", "1 if that is within 12 hours, and sooner than the message is old.", labels...)
	all = slices.DeleteFunc(all, func(b backlog) bool { return b.expiry.Cause == "" })
	slices.SortStableFunc(all, func(a, b backlog) int { return cmp.Compare(a.expiry.Millis, b.expiry.Millis) })
	for _, b := range all {
		left.Max(float64(b.expiry.Millis)/1000, b.topic, b.group, b.expiry.Cause)
		soon.Flag(b.expiry.Soon, b.topic, b.group, b.expiry.Cause)
	}
}
