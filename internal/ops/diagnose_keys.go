package ops

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/internal/shared/insight"
)

// maxNamedKeys is how many keys the text of a finding names. Its queues have more.
const maxNamedKeys = 10

// withKeysBlockedFor returns a copy of g that lists only the keys whose first message has failed or was open that long.
func (g *Group) withKeysBlockedFor(window time.Duration) *Group {
	g = new(*g)
	g.Queues = slices.Clone(g.Queues)
	for i := range g.Queues {
		if q := &g.Queues[i]; q.ByKey != nil {
			q.ByKey = new(*q.ByKey)
			q.ByKey.Blocked = slices.DeleteFunc(slices.Clone(q.ByKey.Blocked), func(b insight.BlockedKey) bool {
				return b.Failures == 0 && b.OpenMillis < window.Milliseconds()
			})
		}
	}
	return g
}

// behindBlockedKeys counts the unfinished messages of the listed keys.
func (p *Progress) behindBlockedKeys() (n int64) {
	for _, b := range p.ByKey.Blocked {
		n += 1 + b.Waiting
	}
	return n
}

// waitsOnlyForBlockedKeys reports whether more consumers could take no more than the in new messages. The list of keys
// may be cut short.
func (p *Progress) waitsOnlyForBlockedKeys(in int64) bool {
	free := p.ByKey.Free
	if !p.ByKey.Ending {
		free += int64(p.End - p.delivered)
	}
	return p.Lag-p.behindBlockedKeys() <= in || len(p.ByKey.Blocked) > 0 && free <= in
}

// hasHotKey reports whether most of a backlog waits for keys that are not blocked, and the same one was first in both
// observations. Messages of free keys do not count, since more consumers would take them.
func hasHotKey(was, q Progress, in int64) bool {
	if was.ByKey == nil || q.ByKey == nil || was.ByKey.FirstKey == nil || q.ByKey.FirstKey == nil || q.ByKey.Full {
		return false
	}
	key, blocked := *q.ByKey.FirstKey, q.behindBlockedKeys()
	return key == *was.ByKey.FirstKey && q.Lag-blocked > in && 2*(q.ByKey.Held-q.ByKey.Free-blocked) > q.Lag-blocked &&
		!slices.ContainsFunc(q.ByKey.Blocked, func(b insight.BlockedKey) bool { return b.Key == key })
}

// addHotKeys names the key of the queue in which the most messages wait.
func (d *Diagnosis) addHotKeys(queues []Progress) {
	if len(queues) > 0 {
		q := slices.MaxFunc(queues, func(a, b Progress) int { return cmp.Compare(a.ByKey.Held, b.ByKey.Held) })
		d.add(HotKey, queues, "{0} messages wait in queue {1} of {2} on {3}, the oldest for the key {4}", q.ByKey.Held, q.Queue,
			q.Topic, q.Broker, strconv.Quote(*q.ByKey.FirstKey))
	}
}

func (d *Diagnosis) addBlockedKeys(g *Group) {
	var full, blocked []Progress
	var names []string
	var waiting int64
	var ending bool
	for _, q := range g.Queues {
		if q.ByKey == nil {
			continue
		}
		if q.ByKey.Full {
			full = append(full, q)
		}
		for _, b := range q.ByKey.Blocked {
			names, waiting = append(names, fmt.Sprintf("%q (%s/%s/%d@%d)", b.Key, q.Topic, q.Broker, q.Queue, b.Offset)),
				waiting+b.Waiting
		}
		if len(q.ByKey.Blocked) > 0 {
			if blocked = append(blocked, q); q.ByKey.Ending {
				ending, waiting = true, waiting+int64(q.End-q.delivered)
			}
		}
	}
	if len(full) > 0 {
		q := full[0]
		d.add(HeldLimit, full, "queue {0} of {1} on {2} holds {3} messages", q.Queue, q.Topic, q.Broker, q.ByKey.Held)
	}
	if len(names) > maxNamedKeys {
		names = append(names[:maxNamedKeys], "…")
	}
	if len(blocked) > 0 {
		if f := d.add(BlockedKeys, blocked, "{0} messages wait behind {1}", waiting, strings.Join(names, ", ")); ending {
			f.Advice = "Fix the handler for these messages. The group is going back to order by queue, so new messages wait too."
		}
	}
}
