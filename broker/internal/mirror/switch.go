package mirror

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
	"skylark/internal/wording"
)

// A client that follows a new route keeps its offsets. From the cut on, the sites give different messages the same
// offsets, so the source must serve no consumer by then. It must take no send either, or a key's messages could change
// their order.

const (
	// noticeTime lets proxies learn of a switch, and consumers finish what they have. holdTime lets the proxies begin to hold.
	noticeTime, holdTime = 1500 * time.Millisecond, 250 * time.Millisecond
	// orderedTime bounds the wait for the acks of ordered pops, which no source shows.
	orderedTime = 30 * time.Second
	// sendFenceKey is the only setting with which RocketMQ refuses sends, and still ends transactions and takes retries.
	// Producers try another broker after that refusal. neverMillis is in the year 2100.
	sendFenceKey, neverMillis = "startAcceptSendRequestTimeStamp", 4102444800000
)

// newFence returns a value for sendFenceKey by which a mirror tells its fence from another's.
func newFence() string { return strconv.FormatInt(neverMillis+1+int64(rand.Uint32()), 10) }

// switchState is how far a runner has come with a switch. A new one repeats the steps.
type switchState struct {
	orderedStopped, allStopped, fenced time.Time
	// orderedEnds are the ends of the ordered groups' queues, read after they were stopped.
	orderedEnds map[groupQueue]codec.QueueOffset
}

// beginSwitch checks that a switch can end, and leaves it to the runner.
func (r *runner) beginSwitch(ctx context.Context, ackWaitMillis int64, report *insight.MirrorReport) error {
	if r.record().referral.Stage != referral.AtSource {
		return nil
	}
	c, err := r.src.catalog(ctx)
	if err != nil {
		return err
	}
	left := r.src.outsider(c)
	for _, name := range r.svc.status(wording.Table{}, r.name, r.record(), false).Omitted {
		if c.topics[name] != nil && !codec.IsDLQTopic(name) {
			left = name
		}
	}
	if left != "" {
		return invalidf("topic %s is not copied whole, and the switch would cut its clients off; see mirror status", left)
	}
	if report.Warnings, err = r.svc.checkFence(ctx, r.src, c); err != nil {
		return err
	}
	if err := r.svc.table.redefine(r.name, func(d *definition) { d.AckWaitMillis = ackWaitMillis }); err != nil {
		return err
	}
	defer r.hurry()
	return r.enter(referral.Draining)
}

// abortSwitch gives the clients back to the source. The runner is halted. If this fails, the next one fences again.
func (svc *Service) abortSwitch(ctx context.Context, name string) error {
	rec := svc.record(name)
	names := rec.selected(nil)
	if slices.ContainsFunc(names, func(topic string) bool { return !rec.topics[topic].exact() }) {
		return invalidf("the topics of mirror %s are opening here, so the switch cannot be taken back", name)
	}
	src, err := svc.openSource(&rec.definition)
	if err != nil {
		return err
	}
	defer src.close()
	s, err := svc.survey(ctx, src)
	if err != nil {
		return wording.Errorf("%w; for a source that is gone, promote with --force", err)
	}
	if _, err := src.enableGroups(ctx, s.catalog, func(g *body.SubscriptionGroupConfig) bool {
		own := svc.o.Groups.Get(g.GroupName)
		return own == nil || own.Config.ConsumeEnable
	}); err != nil {
		return err
	}
	if s.catalog.mirrors.Forwards {
		_, err = src.tell(ctx, insight.MirrorChange{Action: insight.LiftFence})
	} else {
		for id, addr := range src.master.Load().BrokerAddrs {
			if failure := src.acceptSendsFrom(ctx, addr, "0"); id == codec.MasterID { // see liftLateFence
				err = failure
			}
		}
	}
	return svc.table.change(func(v *view, e edit) error {
		d, ref := rec.definition, *rec.referral
		d.Closed, d.Aborted, ref.Stage, ref.Version = false, true, referral.AtSource, ref.Version+1
		e.put(definitionKey(name), d)
		e.put(referralKey(name), ref)
		e.topics(v, name, names, func(_ string, t *topicState) { t.State = insight.Mirrored })
		return err
	})
}

// liftLateFence opens a replica of RocketMQ that has missed abortSwitch, and is now the master.
func (r *runner) liftLateFence() (err error) {
	if r.Aborted && r.record().referral.Stage == referral.AtSource && r.src.traits.fence == r.Fence {
		if err = r.src.acceptSendsFrom(r.ctx, r.src.addr(), "0"); err == nil {
			r.src.traits.fence = "0"
		}
	}
	return err
}

func (r *runner) enter(stage referral.Stage) error {
	return r.refer(func(ref *referral.Referral) {
		if ref.Stage = stage; stage == referral.Switched {
			ref.Topics = nil
		}
	})
}

// advanceSwitch makes the steps of a switch that a survey allows. Afterwards it keeps the source fenced.
func (r *runner) advanceSwitch(s *survey) error {
	ref, st := r.record().referral, &r.switching
	switch {
	case ref == nil, ref.Stage == referral.AtSource:
		return nil
	case ref.Stage == referral.Draining:
		if drained, err := r.drain(s); !drained {
			return err
		}
		if err := r.enter(referral.Switching); err != nil {
			return err
		}
		r.svc.sleep(r.ctx, holdTime, nil)
	}
	stopped, err := r.stopGroups(s, func(*body.SubscriptionGroupConfig) bool { return true })
	if err != nil {
		return err
	}
	if !r.isFenced(s) || stopped || st.fenced.IsZero() {
		if err := r.fence(s.catalog); err != nil {
			return err
		}
		st.fenced, r.src.traits.keepsUp = r.svc.o.Clock.Now(), false
		return nil
	}
	if ref.Stage != referral.Switching || r.record().Closed {
		return nil
	}
	names := r.record().selected(nil) // this survey began after the fence, so no topic can follow
	return r.svc.beginPromotion(&insight.MirrorChange{Name: r.name}, names, func(name string, t *topicState) {
		if t.exact() {
			t.State, r.promoting[name] = insight.Promoting, st.fenced
		}
	})
}

// endSwitch leads the clients here once all topics are open, also after a forced promotion.
func (r *runner) endSwitch() error {
	if rec := r.record(); !rec.referral.Active() || !rec.Closed || !rec.promoted() {
		return nil
	}
	r.svc.o.Registrar.Refresh()
	return r.enter(referral.Switched)
}

func popsInOrder(g *body.SubscriptionGroupConfig) bool {
	return g != nil && (g.ConsumeMessageOrderly || g.Attributes["lite.bind.topic"] != "")
}

// orderedQueues lists those in which a group that pops in order has an offset, as it has from its first pop on.
func (r *runner) orderedQueues(s *survey) (queues []groupQueue) {
	for key, offsets := range s.offsets {
		if topic, group := splitLiteKey(key); popsInOrder(s.catalog.groups[group]) && (codec.IsLMQ(topic) || r.src.wants(topic)) {
			for id := range offsets {
				queues = append(queues, groupQueue{queueKey{topic, id}, group})
			}
		}
	}
	return queues
}

// drain stops the source's consumers, first those that pop in order. It reports whether the producers may follow.
func (r *runner) drain(s *survey) (bool, error) {
	st, now := &r.switching, r.svc.o.Clock.Now
	if st.orderedStopped.IsZero() {
		if _, err := r.stopGroups(s, popsInOrder); err != nil {
			return false, err
		}
		queues := r.orderedQueues(s)
		ends, err := collect(r.ctx, queues, func(k groupQueue) (codec.QueueOffset, error) { return r.src.end(r.ctx, k.queueKey) })
		if err != nil {
			return false, err
		}
		st.orderedStopped, st.orderedEnds = now(), map[groupQueue]codec.QueueOffset{}
		for i, k := range queues {
			st.orderedEnds[k] = ends[i]
		}
	}
	maps.DeleteFunc(st.orderedEnds, func(k groupQueue, end codec.QueueOffset) bool {
		return s.offsets[offsetKey(k.topic, k.group)][k.id] >= end
	})
	if len(st.orderedEnds) > 0 {
		if now().Sub(st.orderedStopped) < cmp.Or(tasks.Millis(r.record().AckWaitMillis), orderedTime) {
			return false, nil
		}
		r.log.Warn("--ack-wait is over; an ordered message that is still open comes again", "queues", len(st.orderedEnds))
		clear(st.orderedEnds)
	}
	stopped, err := r.stopGroups(s, func(*body.SubscriptionGroupConfig) bool { return true })
	if stopped || st.allStopped.IsZero() {
		st.allStopped = now()
	}
	whole := !slices.ContainsFunc(s.ends, func(e linkEnd) bool { return e.ordinary && e.failing() })
	return err == nil && whole && now().Sub(st.allStopped) >= noticeTime, err
}
