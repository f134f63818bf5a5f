package mirror

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"skylark/codec"
)

// With --accept-diverged a queue goes on at its end here, and the source's records before that are left out. So the source's
// groups must be done with them.

// readAcknowledged returns the offsets that pass no open pop. If those cannot be told, it takes the operator's word.
func (a *admission) readAcknowledged(ctx context.Context) (_ offsetTable, err error) {
	p := popTracker{src: a.src, clock: a.svc.o.Clock}
	if p.hidden, err = a.src.whyPopsAreHidden(ctx, a.catalog); err != nil || !a.src.hasPop(a.catalog) {
		return a.offsets, err
	}
	for began := p.clock.Now(); p.hidden == nil && p.clock.Now().Sub(began) < compareTime/2; {
		if err := p.findSafe(ctx, a.survey); !errors.Is(err, errScanGoesOn) {
			return a.safe, err
		}
		if !a.svc.sleep(ctx, minPause, nil) {
			return nil, ctx.Err()
		}
	}
	switch {
	case a.src.spec.PopHoldMillis == 0:
		return a.offsets, nil
	case p.hidden != nil: // the mirror keeps the hold, and without one passes later pops too
		return nil, conflictf("--accept-diverged could leave out popped messages that are still open (%v); delete the topic "+
			"here, or pass --pop-hold 0s only if no group uses POP or gRPC", p.hidden)
	}
	return nil, conflictf("--accept-diverged could leave out popped messages, which take over %v to read; pass --pop-hold 0s "+
		"if none is open, or delete the topic here", compareTime/2)
}

// checkPassed returns a conflict unless no group needs the source's records before the end here.
func (o overlap) checkPassed() error {
	table, err := o.acknowledged()
	if err != nil {
		return err
	}
	if o.end < o.theirs.MinOffset || o.end > min(o.theirs.MaxOffset, o.slowest(table)) {
		return conflictf("queue %d ends at %d here; the source must have that offset, and its groups must have passed it",
			o.id, o.end)
	}
	for _, group := range o.svc.o.Offsets.GroupsOf(o.topic) {
		if isUserGroup(group) && table[offsetKey(o.topic, group)] == nil {
			return conflictf("the group %s reads it only here, and would miss the source's messages; delete the topic or the "+
				"group here", group)
		}
	}
	return nil
}

const noGroup = codec.QueueOffset(math.MaxInt64)

// slowest is the offset of the slowest group at the source, or noGroup.
func (o overlap) slowest(table offsetTable) codec.QueueOffset {
	least, prefix := noGroup, offsetKey(o.topic, "")
	for key, queues := range table {
		if group, ok := strings.CutPrefix(key, prefix); ok && isUserGroup(group) {
			least = min(least, queues[o.id])
		}
	}
	return least
}

// retriesAccepted reports whether a group may pass the retries that it has here. All must belong to mirrored topics.
func (o overlap) retriesAccepted(ctx context.Context) (bool, error) {
	if o.acknowledged == nil || !codec.IsRetryTopic(o.topic) || o.slowest(o.offsets) == noGroup || !o.servesMirroredTopic() {
		return false, nil
	}
	if err := o.checkPassed(); isConflict(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	other, err := o.svc.walk(ctx, o.queueKey, visible, 0, o.end, func(rec *codec.Record) bool {
		name, named := rec.Property(codec.PropRetryTopic) // a retry topic of POP serves only one
		return named && !o.mirrors(string(name))
	})
	return !other, err
}

func (o overlap) servesMirroredTopic() bool {
	for key := range o.offsets {
		name, group, _ := strings.Cut(key, codec.TopicGroupSeparator)
		if strings.Contains(o.topic, group) && slices.Contains(companions(name, group), o.topic) && o.mirrors(name) {
			return true
		}
	}
	return false
}

func (a *admission) mirrors(topic string) bool {
	return a.catalog.topics[topic] != nil && a.src.wants(topic)
}
