package mirror

import (
	"context"
	"encoding/json"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// These are the orders with which a switch stops the clients of a source.

// checkFence tries the right to fence a source, and changes nothing there.
func (svc *Service) checkFence(ctx context.Context, src *source, c *catalog) (warnings []string, err error) {
	if c.mirrors.Forwards {
		warnings, err = src.tell(ctx, insight.MirrorChange{Action: insight.CheckFence, ForwardTo: svc.o.Self.RouteAddr()})
	} else {
		_, err = src.call(ctx, codec.ReqUpdateBrokerConfig, nil, nil)
	}
	if err != nil {
		return nil, wording.Errorf("the source cannot be fenced; the mirror's user must be a super user there: %w", err)
	}
	return limitWarnings(wording.Table{}, warnings), nil
}

// stopGroups turns consumption off for some of the source's groups. It reports whether it has changed any.
func (r *runner) stopGroups(s *survey, chosen func(*body.SubscriptionGroupConfig) bool) (bool, error) {
	needsOwners := r.src.ownersOnly.Load() && !r.retriesUnreadable()
	return r.src.enableGroups(r.ctx, s.catalog, func(g *body.SubscriptionGroupConfig) bool {
		return !chosen(g) && g.ConsumeEnable || needsOwners && s.catalog.topics[codec.RetryTopic(g.GroupName)] != nil
	})
}

// enableGroups turns each of the users' groups on or off.
func (s *source) enableGroups(ctx context.Context, c *catalog, on func(*body.SubscriptionGroupConfig) bool,
) (changed bool, _ error) {
	var list []body.SubscriptionGroupConfig
	for name, g := range c.groups {
		if g != nil && isUserGroup(name) && name != s.spec.PullGroup && g.ConsumeEnable != on(g) {
			change := *g
			change.ConsumeEnable, change.Attributes = !g.ConsumeEnable, map[string]string{}
			list = append(list, change)
		}
	}
	return len(list) > 0, each(ctx, list, func(_ int, g body.SubscriptionGroupConfig) error {
		data, err := body.Encode(&g)
		if err == nil {
			_, err = s.call(ctx, codec.ReqUpdateAndCreateSubscriptionGroup, nil, data)
		}
		return err
	})
}

// retriesUnreadable reports whether the mirror reads retries in the names of their groups, and has stopped those. It turns
// them on again when their members have long had the new routes.
func (r *runner) retriesUnreadable() bool {
	ref := r.record().referral
	return r.src.ownersOnly.Load() && (ref.Moving() || ref != nil && !ref.Active() && r.sinceSwitch() < 2*routeTime)
}

func (r *runner) sinceSwitch() time.Duration {
	return r.svc.o.Clock.Now().Sub(time.UnixMilli(r.record().referral.Version))
}

// forwardAddr is where a Skylark source is to pass its requests. While it is "", the source holds them.
func (r *runner) forwardAddr() string {
	if r.record().referral.Active() {
		return ""
	}
	return r.svc.o.Self.RouteAddr()
}

func (r *runner) isFenced(s *survey) bool {
	if m := &s.catalog.mirrors; m.Forwards {
		return m.ForwardsTo != nil && *m.ForwardsTo == r.forwardAddr()
	}
	return r.src.traits.fence == r.Fence
}

// fence has the source take no more sends. RocketMQ's replicas do not share that setting, so each is told.
func (r *runner) fence(c *catalog) error {
	if c.mirrors.Forwards {
		_, err := r.src.tell(r.ctx, insight.MirrorChange{Action: insight.FenceSource, ForwardTo: r.forwardAddr(),
			Spec: &insight.MirrorSpec{Broker: r.svc.o.Config.Broker().BrokerName}})
		return err
	}
	for id, addr := range r.src.master.Load().BrokerAddrs {
		if id != codec.MasterID { // one that fails is told when it becomes the master
			r.done.Go(func() { _ = r.src.acceptSendsFrom(r.ctx, addr, r.Fence) })
		}
	}
	err := r.src.acceptSendsFrom(r.ctx, r.src.addr(), r.Fence)
	if err == nil {
		r.src.traits.fence = r.Fence
	}
	return err
}

func (s *source) acceptSendsFrom(ctx context.Context, addr, millis string) error {
	_, err := s.client.For(s.spec.Broker).Do(ctx, addr,
		newRequest(codec.ReqUpdateBrokerConfig, nil, []byte(sendFenceKey+"="+millis+"\n")))
	return err
}

// tell gives a Skylark source an order about its fence.
func (s *source) tell(ctx context.Context, c insight.MirrorChange) (warnings []string, _ error) {
	var report insight.MirrorReport
	c.Name = string(c.Action)  // it concerns no mirror there
	data, _ := json.Marshal(c) // a plain struct
	resp, err := s.call(ctx, codec.ReqChangeMirror, nil, data)
	if err == nil {
		err = json.Unmarshal(resp.Body, &report)
	}
	return report.Warnings, err
}
