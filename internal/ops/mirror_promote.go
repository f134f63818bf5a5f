package ops

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

const (
	// mirrorLookInterval is the pause between two looks at a promotion.
	mirrorLookInterval = 100 * time.Millisecond
	// maxPromotionLag is how far a mirror may be behind when the source is closed. Sends stop for about that long.
	maxPromotionLag = time.Second
)

// PromoteArgs name the topics that are to take sends here.
type PromoteArgs struct {
	MirrorArgs
	Topics  []string `json:"topics" help:"only these topics; * is a wildcard (default all)"`
	Brokers []string `json:"brokers" help:"only on these brokers of this cluster (default all)"`
	Force   bool     `json:"force" help:"open the topics with the messages copied so far; use this if the source is down"`
	AckWait string   `json:"ackWait" default:"30s" help:"with --route-to-source: the longest time that a FIFO handler takes"`
	Wait    string   `json:"wait" default:"5m" help:"how long to wait for each step; the brokers continue even if the wait ends"`
}

// promotion is one run of PromoteMirror.
type promotion struct {
	s *Session
	*PromoteArgs
	waitLimit, ackWait time.Duration
	parts              []Answer[*insight.Mirror] // of the last look
	complete           int64                     // see completeUntil
}

// PromoteMirror moves the producers of mirrored topics here. It can be repeated.
func (s *Session) PromoteMirror(ctx context.Context, a *PromoteArgs) (_ *Plan, err error) {
	run := &promotion{s: s, PromoteArgs: a}
	if run.waitLimit, err = time.ParseDuration(a.Wait); err != nil || run.waitLimit <= 0 {
		return nil, Invalidf("wait %q is not a time such as 5m", a.Wait)
	}
	if run.ackWait, err = time.ParseDuration(cmp.Or(a.AckWait, "30s")); err != nil || run.ackWait < time.Second {
		return nil, Invalidf("ack-wait %q is not a time of at least 1s", a.AckWait)
	}
	if run.parts, err = s.mirrorParts(ctx, a.Mirror, a.Force); err != nil {
		return nil, err
	}
	s.warnOfParts(run.parts)
	run.complete = run.completeUntil()
	var names []string
	for _, r := range run.parts {
		names = append(names, r.Broker.Name)
	}
	for _, name := range a.Brokers {
		if !slices.Contains(names, name) {
			return nil, unknownName("mirroring broker", name, names)
		}
	}
	all := slices.Clone(run.parts)
	run.parts = run.chosenParts(run.parts)
	if err := cmp.Or(s.requireComplete(), run.check()); err != nil {
		return nil, err
	}
	if !a.Force && run.parts[0].Value.Referral != nil {
		return run.planSwitch(ctx, all)
	}
	const everywhere = "all brokers"
	p, begin := &Plan{Destructive: a.Force}, "take the write permission away at the source"
	if a.Force {
		p.Queues, begin = run.queues(), "stop copying; what was not copied is lost here"
	} else {
		if len(run.parts[0].Value.Spec.Groups) > 0 {
			begin = "begin the promotion; the source stays writable"
		}
		p.add(everywhere, "catch up", func(ctx context.Context) (string, error) { return "", run.await(ctx, run.caughtUp) })
	}
	p.add(everywhere, begin, run.begin).needsEarlier = true
	p.add(everywhere, "open the topics here", func(ctx context.Context) (string, error) {
		err := run.await(ctx, run.opened)
		if a.Force {
			p.Queues = run.queues()
		}
		return "", err
	}).needsEarlier = true
	return p, nil
}

func (run *promotion) chosen(t insight.MirrorTopic) bool {
	return isOrdinary(t) && insight.Matches(run.Topics, t.Name)
}

func (run *promotion) chosenParts(parts []Answer[*insight.Mirror]) []Answer[*insight.Mirror] {
	return slices.DeleteFunc(parts, func(r Answer[*insight.Mirror]) bool {
		return len(run.Brokers) > 0 && !slices.Contains(run.Brokers, r.Broker.Name)
	})
}

func (run *promotion) check() error {
	var names []string
	for _, r := range run.parts {
		m := r.Value
		switch {
		case run.Force && m.Connected && !m.Ended:
			run.s.warnf("the source broker %s answers, and will go on taking sends that never arrive here", m.Spec.Broker)
		case run.Force:
		case r.Broker.ID != codec.MasterID:
			return errorf("%s has no master in this cluster; try again when it has one", r.Broker.Name)
		case m.Paused:
			return Invalidf("mirror %s is paused", m.Name)
		case m.Problem != "":
			return errorf("%s: %s; for a source that is gone, use --force", r.Broker.Name, m.Problem)
		case m.HoldsOffsets:
			return Invalidf("%s", m.HoldReason())
		case len(m.Spec.Groups) > 0:
			run.s.warnf("with a consumer's rights the mirror cannot close the source; stop its producers yourself")
		}
		for _, t := range m.Topics {
			if isOrdinary(t) {
				names = append(names, t.Name)
			}
			for _, q := range t.Queues {
				if q.Stopped && run.chosen(t) && !run.Force {
					return errorf("queue %d of %s on %s has stopped: %s", q.ID, t.Name, r.Broker.Name, q.Problem)
				}
			}
		}
	}
	for _, pattern := range run.Topics {
		if !slices.ContainsFunc(names, func(name string) bool { return insight.Matches([]string{pattern}, name) }) {
			return unknownName("mirrored topic", pattern, names)
		}
	}
	return nil
}

func (run *promotion) queues() (rows []MirrorQueue) {
	for _, r := range run.parts {
		for _, t := range r.Value.Topics {
			if run.chosen(t) {
				rows = append(rows, mirrorQueues(r.Broker, t)...)
			}
		}
	}
	return rows
}

func (run *promotion) caughtUp(m *insight.Mirror) error {
	if !m.Connected || !m.Ended && !m.OffsetsFollow {
		return errors.New(cmp.Or(m.Problem, "consumer offsets do not follow yet"))
	}
	for _, t := range m.Topics {
		if (run.chosen(t) || !isOrdinary(t)) && t.Lag > 0 && t.LagMillis > maxPromotionLag.Milliseconds() {
			return errorf("%s is %d messages behind", t.Name, t.Lag)
		}
	}
	return nil
}

func (run *promotion) opened(m *insight.Mirror) error {
	if m.Referral.Active() {
		return errors.New(cmp.Or(m.Problem, "the routes are not switched yet"))
	}
	for _, t := range m.Topics {
		if run.chosen(t) && (!isOpen(t) || run.Force && t.State != insight.Detached) {
			return errors.New(cmp.Or(m.Problem, run.s.textf("topic %s is %s", t.Name, t.State)))
		}
	}
	return nil
}

// lacksMessages reports whether an omission may hide what a retiring broker has passed on.
func lacksMessages(name string) bool {
	return !codec.IsDLQTopic(name) && !strings.HasPrefix(name, insight.OmittedUser) &&
		!strings.HasPrefix(name, insight.OmittedPurge)
}

// completeUntil is a time before which the messages of all the source's brokers are here.
func (run *promotion) completeUntil() int64 {
	least := int64(math.MaxInt64)
	for _, r := range run.parts {
		if len(uncopiedBrokers(run.parts)) > 0 || slices.ContainsFunc(r.Value.Omitted, lacksMessages) {
			return 0
		} else if !r.Value.Retired {
			least = min(least, r.Value.CompleteUntil)
		}
	}
	return least
}

// begin tells all masters at once, so that the routes change together.
func (run *promotion) begin(ctx context.Context) (string, error) {
	c := insight.MirrorChange{Action: insight.PromoteMirror, Name: run.Mirror, Topics: run.Topics,
		AckWaitMillis: run.ackWait.Milliseconds()}
	if run.Force {
		c.Action, c.CompleteUntil = insight.ForceMirror, &run.complete
	}
	errs := make([]error, len(run.parts))
	parallel(len(errs), func(i int) { _, errs[i] = run.s.changeMirror(ctx, run.parts[i].Broker, c) })
	if err := errors.Join(errs...); err != nil {
		return "", errorf("%w; repeat the command, since some topics may take sends nowhere", err)
	}
	return "", nil
}

// await looks at the mirror until ready has no objection for any broker. It outlasts a failover.
func (run *promotion) await(ctx context.Context, ready func(*insight.Mirror) error) error {
	for deadline := time.Now().Add(run.waitLimit); ; {
		parts, err := run.s.fork().mirrorParts(ctx, run.Mirror, run.Force)
		if parts = run.chosenParts(parts); err == nil && len(parts) < len(run.parts) {
			err = errors.New("a broker does not answer")
		} else if err == nil {
			run.parts = parts
		}
		for _, r := range parts {
			if objection := ready(r.Value); objection != nil {
				err = errorf("%s: %w", r.Broker.Name, objection)
			}
		}
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || !Wait(ctx, mirrorLookInterval) {
			return errorf("not finished: %w; see mirror status", err)
		}
	}
}
