package ops

import (
	"context"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// downBrokers returns the names of the brokers that have queues of a group's topics, and that its lag leaves out. Those
// that the name servers do not list get a warning. The former brokers of stranded queues have their own.
func (s *Session) downBrokers(ctx context.Context, g *Group, former []stranded) (names []string) {
	if s.Direct != "" { // the other brokers are unknown
		return nil
	}
	// A broker creates the retry topic at a heartbeat, so it also reveals those whose topics no other broker knows.
	topics := append([]string{codec.RetryTopic(g.Name)}, g.askedTopics()...)
	listed, _ := s.Readers(ctx)                              // they have been looked up
	brief, cancel := context.WithTimeout(ctx, memberTimeout) // a silent name server must not hold up the page either
	defer cancel()
	parallel(len(topics), func(i int) { s.rememberedShares(brief, topics[i]) })
	for _, topic := range topics {
		for name, share := range s.rememberedShares(ctx, topic) {
			if share.Queues == 0 || slices.ContainsFunc(former, func(q stranded) bool { return q.former == name }) {
				continue
			}
			i := slices.IndexFunc(listed, func(b Broker) bool { return b.Name == name })
			down := i >= 0 && s.isDown(listed[i]) || i < 0 && !share.Drained && s.Cluster+s.Broker == ""
			if !down || g.mapped && s.fork().leadsAllQueues(ctx, topic) {
				continue
			}
			if names = append(names, name); i < 0 {
				s.missing(phrasef("the lag leaves out %s, which is down", name))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isDown reports whether a request of this session has found a broker unreachable.
func (s *Session) isDown(b Broker) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.down[b.Addr] != nil
}

// stoppedAtSlaves returns the queues with lag at the brokers that have no master, and where the group finishes nothing.
func (g *Group) stoppedAtSlaves(served map[string]bool) []Progress {
	return slices.DeleteFunc(slices.Clone(g.Queues), func(q Progress) bool {
		return q.Lag == 0 || !g.masterless[q.Broker] || served[q.Broker]
	})
}

// addNoMaster replaces the findings that would blame the consumers for these queues.
func (d *Diagnosis) addNoMaster(queues []Progress) {
	if len(queues) == 0 {
		return
	}
	var names []string
	for _, q := range queues {
		names = append(names, q.Broker)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	d.excuse(func(q Progress) bool { return slices.Contains(names, q.Broker) }, UnownedQueue, SlowConsumers,
		StuckOrderedMessage, StuckMessage, BlockedKeys, HeldLimit)
	d.addOutage(NoMaster, queues, names)
}

// addOutage puts its finding first, since it may explain the others.
func (d *Diagnosis) addOutage(cause Cause, queues []Progress, brokers []string) {
	if len(brokers) > 0 {
		f := *d.add(cause, queues, "{0}", strings.Join(brokers, ", "))
		d.Findings = slices.Insert(d.Findings[:len(d.Findings)-1], 0, f)
	}
}

// unavailableQueues returns the queues that wait for an archive, on the brokers where a diagnosis blames the consumers.
// It asks in a session of its own and ignores errors, since a tier may hang.
func (s *Session) unavailableQueues(ctx context.Context, d *Diagnosis) (queues []Progress) {
	blamed := map[string]bool{}
	for _, f := range d.Findings {
		for _, q := range f.Queues {
			blamed[q.Broker] = blamed[q.Broker] || f.Cause == UnownedQueue || f.Cause == SlowConsumers || f.Cause == CatchingUp
		}
	}
	readers, _ := s.Readers(ctx) // they have been looked up
	probe, h := s.fork(), &insight.GroupHeader{Group: d.Group, Probe: new(true)}
	asked := slices.DeleteFunc(readers, func(b Broker) bool { return !blamed[b.Name] })
	views, _ := Gather(ctx, probe, Only(asked...), func(b Broker) (*insight.Group, error) {
		return decodeInsight[*insight.Group](probe.Call(ctx, b, Request(codec.ReqInspectGroup, h)))
	})
	for _, r := range views {
		for _, q := range r.Value.Queues {
			if q.Unavailable {
				queues = append(queues, progressOf(r.Broker.Name, q, false))
			}
		}
	}
	return queues
}

// addUnavailable replaces the findings that would blame the consumers for these queues.
func (d *Diagnosis) addUnavailable(queues []Progress) {
	if len(queues) == 0 {
		return
	}
	waits := func(p Progress) bool {
		return slices.ContainsFunc(queues, func(q Progress) bool { return q.key() == p.key() })
	}
	d.excuse(waits, UnownedQueue, SlowConsumers, CatchingUp)
	q := queues[0]
	d.add(ArchiveUnreadable, queues, "offset {0} of queue {1} of {2} on {3}", q.delivered, q.Queue, q.Topic, q.Broker)
}

// excuse takes queues out of the findings of some causes, and drops those that have none left.
func (d *Diagnosis) excuse(waits func(Progress) bool, causes ...Cause) {
	var kept []Finding
	for _, f := range d.Findings {
		if slices.Contains(causes, f.Cause) {
			if f.Queues = slices.DeleteFunc(f.Queues, waits); len(f.Queues) == 0 {
				continue
			}
		}
		kept = append(kept, f)
	}
	d.Findings = kept
}
