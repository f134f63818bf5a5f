package ops

import (
	"context"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// memberChecks has the answers of the brokers that can check a group's members.
type memberChecks struct {
	answers []Answer[insight.MemberCheck]
	// complete says that these are all brokers that answer.
	complete bool
}

// checkMembers asks in a session of its own and ignores errors, which the other requests of a diagnosis report.
func (s *Session) checkMembers(ctx context.Context, group string) (c memberChecks) {
	readers, _ := s.Readers(ctx) // they have been looked up
	probe, h := s.fork(), &insight.GroupHeader{Group: group, Members: new(true)}
	s.mu.Lock()
	probe.down = maps.Clone(s.down)
	s.mu.Unlock()
	all, _ := Gather(ctx, probe, Only(readers...), func(b Broker) (insight.MemberCheck, error) {
		return decodeOptional[insight.MemberCheck](probe.Call(ctx, b, Request(codec.ReqInspectGroup, h)))
	})
	asked := len(all)
	c.answers = slices.DeleteFunc(all, func(a Answer[insight.MemberCheck]) bool { return !a.Value.Checked })
	c.complete = asked > 0 && len(c.answers) == asked
	return c
}

// confirmSharedIDs replaces the ids that have several connections with those that have several consumers.
func (g *Group) confirmSharedIDs(c memberChecks) {
	if g.idsConfirmed = c.complete; c.complete {
		g.sharedIDs = map[string][]string{}
		for _, a := range c.answers {
			maps.Copy(g.sharedIDs, a.Value.SharedIDs)
		}
	}
}

// addSharedIDs leaves out groups that pop: they divide no queues, and a gRPC client is a member once for each proxy.
func (d *Diagnosis) addSharedIDs(before, after *Group) {
	if !slices.ContainsFunc(after.Queues, func(q Progress) bool { return q.Owner != "" && !q.Popped }) {
		return
	}
	for _, id := range sortedKeys(after.sharedIDs) {
		if before.sharedIDs[id] == nil {
			continue
		}
		f := d.add(SharedClientID, nil, "{0} is connected from {1}", id, strings.Join(after.sharedIDs[id], ", "))
		if !after.idsConfirmed {
			f.Advice = "They consume the same queues. Give each process its own instanceName. " +
				"A single client that has just moved to another proxy looks the same, and needs no change."
		}
	}
}

// addDenials puts its findings first. Unless the group is idle, a broker's denials count only if they keep members from it.
func (d *Diagnosis) addDenials(g *Group, c memberChecks) {
	idle, brokers := d.Members == 0 && d.OutRate == 0, map[[2]string][]string{}
	for _, a := range c.answers {
		for _, denial := range a.Value.Denials {
			if !idle && !denial.Member && !slices.ContainsFunc(denial.Topics, func(t string) bool { return g.subscribed[t] }) {
				continue
			}
			if key := [2]string{denial.User, denial.Resource}; !slices.Contains(brokers[key], a.Broker.Name) {
				brokers[key] = append(brokers[key], a.Broker.Name)
			}
			if d.OutRate == 0 {
				d.excuse(func(q Progress) bool { return q.Broker == a.Broker.Name && slices.Contains(denial.Topics, q.Topic) },
					UnownedQueue, SlowConsumers)
			}
		}
	}
	byName := func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }
	for i, key := range slices.SortedFunc(maps.Keys(brokers), byName) {
		f := *d.addDenial(key[0], key[1], strings.Join(brokers[key], ", "))
		d.Findings = slices.Insert(d.Findings[:len(d.Findings)-1], i, f)
	}
}

func (d *Diagnosis) addDenial(user, resource, brokers string) (f *Finding) {
	switch {
	case resource != "" && user != "":
		return d.add(AccessDenied, nil, "user {0} lacks the right Sub to {1} on {2}", user, resource, brokers)
	case resource != "":
		return d.add(AccessDenied, nil, "a consumer's user lacks the right Sub to {0} on {1}", resource, brokers)
	case user != "":
		f = d.add(AccessDenied, nil, "user {0} is not accepted on {1}", user, brokers)
	default:
		f = d.add(AccessDenied, nil, "a consumer's user is not accepted on {0}", brokers)
	}
	f.Advice = "The user is missing or disabled there, or has another password. " +
		"Restore it, or correct the consumer's credentials."
	return f
}

// diagnoseUnknown returns notFound, unless the group does not exist because its consumers are denied.
func (s *Session) diagnoseUnknown(ctx context.Context, group string, notFound error) (*Diagnosis, error) {
	d := &Diagnosis{Group: group}
	if d.addDenials(&Group{}, s.checkMembers(ctx, group)); len(d.Findings) == 0 {
		return nil, notFound
	}
	d.add(NoConsumer, nil, "")
	return d, nil
}
