package ops

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skylark/internal/shared/insight"
)

// maxNamedKeys is how many keys the text of a finding names. Its queues have more.
const maxNamedKeys = 10

// behindBlockedKeys counts the unfinished messages of the keys that the broker has listed.
func (p *Progress) behindBlockedKeys() (n int64) {
	for _, b := range p.ByKey.Blocked {
		n += 1 + b.Waiting
	}
	return n
}

// addBlockedKeys names the keys whose first message has failed, or was open during the whole observation.
func (d *Diagnosis) addBlockedKeys(g *Group, window time.Duration) {
	var full, blocked []Progress
	var names []string
	var waiting int64
	for _, q := range g.Queues {
		if q.ByKey == nil {
			continue
		}
		if q.ByKey = new(*q.ByKey); q.ByKey.Full {
			full = append(full, q)
		}
		q.ByKey.Blocked = slices.DeleteFunc(slices.Clone(q.ByKey.Blocked), func(b insight.BlockedKey) bool {
			return b.Failures == 0 && b.OpenMillis < window.Milliseconds()
		})
		for _, b := range q.ByKey.Blocked {
			names, waiting = append(names, fmt.Sprintf("%q (%s/%s/%d@%d)", b.Key, q.Topic, q.Broker, q.Queue, b.Offset)),
				waiting+b.Waiting
		}
		if len(q.ByKey.Blocked) > 0 {
			blocked = append(blocked, q)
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
		d.add(BlockedKeys, blocked, "{0} messages wait behind {1}", waiting, strings.Join(names, ", "))
	}
}
