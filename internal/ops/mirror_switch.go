package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// switchInterval lets all clients fetch the route to one replica group before the next stops taking their sends.
const switchInterval = 35 * time.Second

// checkRoutedNames refuses a map with which the routes here would not be the source's. sources is by the names here.
func checkRoutedNames(source *insight.MirrorReport, masters []Broker, sources map[string]string) error {
	for _, name := range source.Brokers {
		if !slices.Contains(slices.Collect(maps.Values(sources)), name) {
			return Invalidf("--route-to-source needs a counterpart for %s, or the members of a group would see different queues",
				name)
		}
	}
	last := ""
	for _, target := range slices.Sorted(maps.Keys(sources)) {
		name := sources[target]
		if name < last {
			return Invalidf("the map changes the order of the broker names, so the switch would move ordered keys to other queues")
		}
		last = name
		if name != target && slices.ContainsFunc(masters, func(b Broker) bool { return b.Name == name }) {
			return Invalidf("the broker names would collide: routes would have the source's %s beside the one here", name)
		}
	}
	return nil
}

// stragglers lists the source's clients that have not asked for a route here. complete is false if there may be more.
func (s *Session) stragglers(ctx context.Context, parts []Answer[*insight.Mirror],
) (all []insight.SourceClient, complete bool) {
	complete = true
	for _, r := range parts {
		if r.Value.Referral == nil {
			continue
		}
		req := Request(codec.ReqListMirrors, &insight.MirrorHeader{Name: r.Value.Name, Clients: true})
		list, err := decodeInsight[insight.MirrorList](s.Call(ctx, r.Broker, req))
		for _, m := range list.Mirrors {
			if all = append(all, m.Stragglers...); m.StragglersUnknown != "" {
				err = errors.New(m.StragglersUnknown)
			}
		}
		if err != nil {
			complete = false
			s.warnf("the clients of the source broker %s are not all known: %v", r.Value.Spec.Broker, err)
		}
	}
	order := func(a, b insight.SourceClient) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Group, b.Group), cmp.Compare(a.ClientID, b.ClientID))
	}
	slices.SortFunc(all, order)
	return slices.CompactFunc(all, func(a, b insight.SourceClient) bool { return order(a, b) == 0 }), complete
}

// switchOrder sorts the chosen parts that still route to the source. Producers hash ordered keys over queues that are sorted
// by broker name, so no new name may pass another one in the routes.
func switchOrder(all, chosen []Answer[*insight.Mirror]) (order []Answer[*insight.Mirror], _ error) {
	shown := map[string]string{} // by the name here
	for _, r := range all {
		if shown[r.Broker.Name] = r.Broker.Name; r.Value.Referral.Active() {
			shown[r.Broker.Name] = r.Value.Spec.Broker
		}
	}
	chosen = slices.DeleteFunc(slices.Clone(chosen), func(r Answer[*insight.Mirror]) bool { return !r.Value.Referral.Active() })
	for len(chosen) > 0 {
		i := slices.IndexFunc(chosen, func(r Answer[*insight.Mirror]) bool {
			for other, name := range shown {
				if other != r.Broker.Name && (name < r.Broker.Name) != (name < shown[r.Broker.Name]) {
					return false
				}
			}
			return true
		})
		if i < 0 {
			return nil, Invalidf("switching %s now would move ordered keys to other queues; leave --brokers out",
				chosen[0].Broker.Name)
		}
		order, shown[chosen[i].Broker.Name] = append(order, chosen[i]), chosen[i].Broker.Name
		chosen = slices.Delete(chosen, i, i+1)
	}
	return order, nil
}

// planSwitch promotes one replica group after the other, so that a producer always has one that takes its sends.
func (run *promotion) planSwitch(ctx context.Context, all []Answer[*insight.Mirror]) (*Plan, error) {
	parts, err := switchOrder(all, run.parts)
	if err != nil {
		return nil, err
	}
	stragglers, complete := run.s.stragglers(ctx, parts)
	p := &Plan{Destructive: len(stragglers) > 0 || !complete}
	if len(stragglers) > 0 {
		run.s.warnf("%d clients of the source have not asked this cluster for a route and will be cut off, such as %s of group %s",
			len(stragglers), stragglers[0].ClientID, stragglers[0].Group)
	}
	for i, r := range parts {
		one := &promotion{s: run.s, PromoteArgs: new(*run.PromoteArgs), waitLimit: run.waitLimit + run.ackWait,
			ackWait: run.ackWait, parts: parts[i : i+1]}
		one.Brokers = []string{r.Broker.Name}
		if r.Value.HidesPops && r.Value.Spec.PopHoldMillis > 0 {
			p.Destructive = true
			run.s.warnf("groups that pop without order will get the messages of the last --pop-hold again")
		}
		if i > 0 {
			p.add(parts[i-1].Broker.Name, "wait until clients have the new routes", func(ctx context.Context) (string, error) {
				Wait(ctx, switchInterval)
				return "", ctx.Err()
			})
		}
		p.add(r.Broker.Name, "catch up", func(ctx context.Context) (string, error) { return "", one.await(ctx, one.caughtUp) })
		p.add(r.Broker.Name, "fence the source", one.begin)
		p.add(r.Broker.Name, "switch the routes", func(ctx context.Context) (string, error) {
			return "", one.await(ctx, one.opened)
		})
	}
	return p.inOrder(), nil
}
