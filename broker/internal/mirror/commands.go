package mirror

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/internal/nearest"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// commandTimeout bounds what a command asks of the source.
const commandTimeout = 2 * time.Minute

func invalidf(format string, args ...any) error {
	return refusal.Newf(codec.RespInvalidParameter, format, args...)
}

// Change carries out a command on a master. The caller waits until the table is confirmed.
func (svc *Service) Change(c *insight.MirrorChange) (*insight.MirrorReport, error) {
	if err := checkChange(c); err != nil {
		return nil, err
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.leading == nil {
		return nil, refusal.New(codec.RespServiceNotAvailable, "this broker is not a master, or has not taken over yet")
	}
	ctx, cancel := context.WithTimeout(svc.leading, commandTimeout)
	defer cancel()
	switch c.Action {
	case insight.ExploreSource:
		return svc.explore(ctx, c)
	case insight.CheckMirror, insight.CreateMirror:
		return svc.create(ctx, c)
	case insight.CheckUsers, insight.CopyUsers:
		return svc.copyUsers(ctx, c)
	case insight.CheckFence:
		return svc.checkForwarding(ctx, c.ForwardTo), nil
	case insight.LiftFence:
		return &insight.MirrorReport{}, svc.liftFence()
	case insight.FenceSource:
		return &insight.MirrorReport{}, svc.fenceAll(c)
	}
	switch rec := svc.record(c.Name); {
	case rec == nil && c.Action == insight.DeleteMirror:
		return &insight.MirrorReport{}, nil
	case rec == nil:
		return nil, invalidf("mirror %s does not exist%s", c.Name,
			nearest.HintText(c.Name, slices.Collect(maps.Keys(svc.table.view.Load().mirrors))))
	case rec.referral.Moving() && c.Action == insight.DeleteMirror:
		return nil, invalidf("the routes of mirror %s are being switched; pause it to take that back", c.Name)
	case rec.referral.Active() && len(rec.selected(c.Topics)) < len(rec.selected(nil)):
		return nil, invalidf("clients keep one address for each broker name, so all its topics are switched together; " +
			"choose with --brokers, not --topics")
	case rec.referral.Active():
		c.Topics = nil
	}
	switch c.Action {
	case insight.PauseMirror, insight.ResumeMirror:
		return &insight.MirrorReport{}, svc.redefine(ctx, c)
	case insight.PromoteMirror:
		return svc.promote(ctx, c)
	case insight.ForceMirror:
		return svc.force(c)
	case insight.DeleteMirror:
		return &insight.MirrorReport{}, svc.delete(ctx, c.Name)
	}
	return nil, invalidf("%.40q is no action of a mirror", c.Action)
}

func (svc *Service) seal(l *insight.MirrorLogin) ([]byte, error) {
	text, _ := json.Marshal(l) // a plain struct
	return svc.o.Access.Seal(text)
}

// redefine pauses or resumes a mirror. A new login is tried first.
func (svc *Service) redefine(ctx context.Context, c *insight.MirrorChange) error {
	rec := svc.record(c.Name)
	d := rec.definition
	d.Paused = c.Action == insight.PauseMirror
	for name, t := range rec.topics {
		if d.Paused && t.State == insight.Promoting && rec.referral == nil {
			return invalidf("topic %s is being promoted, and would take sends nowhere", name)
		}
	}
	if c.Rate != nil {
		d.Spec.Rate = *c.Rate
	}
	if c.Login != nil {
		src, err := svc.newSource(d.Spec, c.Login)
		if err != nil {
			return invalidf("%v", err)
		}
		defer src.close()
		if _, err := svc.survey(ctx, src); err != nil {
			return err
		}
		if rec.referral != nil {
			d.Transport = transportOf(c.Login)
		}
		if d.Login, err = svc.seal(c.Login); err != nil {
			return err
		}
	}
	r := svc.halt(c.Name)
	defer svc.run(c.Name)
	if d.Paused && r.record().referral.Moving() {
		if err := svc.abortSwitch(ctx, c.Name); err != nil {
			return err
		}
	}
	return inOrder(r.noteLocal, r.saveOffsets, func() error {
		return svc.table.redefine(c.Name, func(now *definition) {
			now.Spec, now.Paused, now.Login, now.Transport = d.Spec, d.Paused, d.Login, d.Transport
		})
	})
}

func (svc *Service) delete(ctx context.Context, name string) error {
	routed := svc.record(name).referral != nil
	svc.halt(name)
	defer svc.run(name)
	err := svc.table.change(func(v *view, e edit) error {
		for topic, t := range v.mirrors[name].topics {
			if t.opens() {
				return invalidf("the promotion of topic %s is not finished", topic)
			}
			e[topicKey(name, topic)] = nil
		}
		for group := range v.mirrors[name].groups {
			e[groupKey(name, group)] = nil
		}
		e[definitionKey(name)], e[progressKey(name)], e[referralKey(name)] = nil, nil, nil
		return nil
	})
	if err == nil && routed && svc.o.Commit() == nil {
		_ = svc.sendReferral(ctx, nil) // otherwise the next registration ends it
	}
	return err
}

// selected lists the ordinary topics that fit the patterns.
func (r *record) selected(patterns []string) (names []string) {
	for name, t := range r.topics {
		if t.ordinary() && insight.Matches(patterns, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// beginPromotion lets f change the states of topics. Without patterns the mirror takes no more.
func (svc *Service) beginPromotion(c *insight.MirrorChange, names []string, f func(name string, t *topicState)) error {
	return svc.table.change(func(v *view, e edit) error {
		e.topics(v, c.Name, names, f)
		d := v.mirrors[c.Name].definition
		d.CompleteUntil = c.CompleteUntil
		d.Closed = d.Closed || len(c.Topics) == 0
		d.Forced = d.Forced || len(c.Topics) == 0 && c.Action == insight.ForceMirror
		e.put(definitionKey(c.Name), d)
		return nil
	})
}

// promote takes the write permission away at the source, and leaves the rest to the runner.
func (svc *Service) promote(ctx context.Context, c *insight.MirrorChange) (*insight.MirrorReport, error) {
	r := svc.runner(c.Name)
	if r.Paused {
		return nil, invalidf("mirror %s is paused", c.Name)
	}
	r.closing.Store(true)
	defer r.closing.Store(false)
	if err := r.awaitRound(ctx); err != nil { // which finds the newest topics
		return nil, wording.Errorf("%w; for a source that is gone, use --force", err)
	}
	rec := r.record()
	report := &insight.MirrorReport{Topics: rec.selected(c.Topics)}
	names := slices.DeleteFunc(slices.Clone(report.Topics), func(name string) bool { return !rec.topics[name].exact() })
	if status := svc.status(wording.Table{}, c.Name, rec, false); len(names) > 0 && status.HoldsOffsets {
		return nil, invalidf("%s", status.HoldReason())
	}
	if err := r.checkCopied(names); err != nil {
		return nil, err
	}
	if alive := r.located.Load() != nil; alive && rec.referral.Active() {
		return report, r.beginSwitch(ctx, c.AckWaitMillis, report)
	} else if alive && len(names) > 0 {
		if err := r.forbidWrites(ctx, names); err != nil {
			return nil, err
		}
	}
	defer r.hurry()
	return report, svc.beginPromotion(c, names, func(_ string, t *topicState) {
		if t.exact() {
			t.State = insight.Promoting
		}
	})
}

// checkCopied refuses a promotion that could not end. names are sorted.
func (r *runner) checkCopied(names []string) error {
	if len(names) == 0 {
		return nil
	}
	for _, t := range r.svc.status(wording.Table{}, r.name, r.record(), false).Topics {
		_, chosen := slices.BinarySearch(names, t.Name)
		for _, q := range t.Queues {
			if (chosen || !(topicState{State: t.State}).ordinary()) && (q.Stopped && chosen || q.Next < q.SourceEnd) {
				return invalidf("%v is not copied: %s", queueKey{t.Name, q.ID}, q.Problem)
			}
		}
	}
	return nil
}

// forbidWrites closes topics at the source.
func (r *runner) forbidWrites(ctx context.Context, names []string) error {
	c, err := r.src.catalog(ctx)
	if err != nil {
		return err
	}
	return each(ctx, names, func(_ int, name string) error {
		t := c.topics[name]
		if t == nil || r.src.asConsumer() {
			return nil
		}
		// A Skylark source also fences the topic, so there it is not enough that the topic is read-only.
		err := r.src.forbidWrites(ctx, t)
		if err != nil && c.mirrors.Instance != "" && !isRefusal(err) {
			return wording.Errorf("the source has not confirmed that topic %s is closed; promote again: %w", name, err)
		} else if err != nil && t.Perm&codec.PermWrite != 0 {
			return wording.Errorf("topic %s still takes sends at the source, while others of %.200s may not: "+
				"make it read-only there, and promote again: %w", name, strings.Join(names, ", "), err)
		}
		return nil
	})
}

// force ends the copying of topics where it stands.
func (svc *Service) force(c *insight.MirrorChange) (*insight.MirrorReport, error) {
	r, st := svc.halt(c.Name), svc.o.Store
	defer svc.run(c.Name)
	if err := r.saveProgress(); err != nil {
		return nil, err
	}
	if rec := r.record(); rec.referral.Active() && !rec.Forced {
		svc.o.Forked(r.ends(func(t topicState) bool { return t.State != insight.Held }))
	}
	report := &insight.MirrorReport{Topics: r.record().selected(c.Topics), Warnings: r.report.Warnings, Phrases: r.warningIDs}
	return report, svc.beginPromotion(c, report.Topics, func(name string, t *topicState) {
		if !t.copies() {
			return
		}
		for id := range int32(len(t.Queues)) {
			q := &t.Queues[id]
			if q.SourceEnd = -1; t.exact() {
				q.Next = st.NextOffset(name, id)
			}
			if l := r.links[queueKey{name, id}]; l != nil {
				s := l.status()
				q.Next, q.SourceEnd, q.LastTime = s.next, s.sourceEnd, s.lastTime
			}
		}
		t.State, t.ForcedAt = insight.Releasing, st.MaxPhyOffset()
	})
}
