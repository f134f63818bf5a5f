package mirror

import (
	"context"
	"maps"
	"slices"
	"time"

	"skylark/broker/forward"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/waiting"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// A broker takes sends whatever a topic's permission, because producers learn of it only with their next route. The mirror
// of another cluster can have it refuse them, for as long as the topic lacks the write permission.

// fence is the entry of a fenced topic.
type fence struct {
	// BySwitch means that liftFence ends it.
	BySwitch bool `json:"bySwitch,omitempty"`
}

// Fence makes the permission of some topics binding, or ends that.
func (svc *Service) Fence(on bool, topics ...string) error {
	e := edit{}
	for _, name := range topics {
		if e[fenceKey(name)] = nil; on {
			e.put(fenceKey(name), fence{BySwitch: svc.forwarding.Load() != nil})
		} else if svc.table.view.Load().fenced[name].BySwitch {
			svc.endForwarding()
		}
	}
	if on {
		defer svc.o.DrainSends()
	}
	return svc.table.applying(e)()
}

// Writable refuses a topic that is mirrored and not promoted, or fenced. It takes no lock.
func (svc *Service) Writable(topic string) error {
	v := svc.table.view.Load()
	if len(v.readOnly) > 0 && v.readOnly[topic] != "" {
		return refusal.Newf(codec.RespNoPermission, "topic %s is read-only until the mirror %s is promoted",
			topic, v.readOnly[topic])
	}
	if _, fenced := v.fenced[topic]; fenced {
		if t := svc.o.Topics.Get(topic); t != nil && t.Config.Perm&codec.PermWrite == 0 {
			return refusal.Newf(codec.RespNoPermission, "topic %s has moved to another cluster, and is read-only here", topic)
		}
	}
	return nil
}

// forwarding is where this broker passes the requests of clients that still have its address. A new master has none until
// the other cluster's mirror tells it, and refuses sends meanwhile.
type forwarding struct {
	addr string // "" while they are held
	name string // of the broker there. Under another one than here, the receipts and locks of consumers would not count.
}

// forwardTime outlasts any move.
const forwardTime = 365 * 24 * time.Hour

// Gate returns the gate that takes a client's request, or nil. It takes no lock. Locks stay here; see ShareLocks.
func (svc *Service) Gate(code int) *forward.Gate {
	f := svc.forwarding.Load()
	if f == nil || code == codec.ReqLockBatchMQ || code == codec.ReqUnlockBatchMQ {
		return nil
	}
	if f.name != svc.o.Config.Broker().BrokerName && !protocol.Is(code, protocol.Send) {
		return nil
	}
	return svc.gate
}

// Successor returns the name of the broker to which the gate forwards, or "".
func (svc *Service) Successor() string {
	if f := svc.forwarding.Load(); f != nil {
		return f.name
	}
	return ""
}

// DropPops withdraws the forwarded pops of a connection that has closed.
func (svc *Service) DropPops(connID uint64) { svc.gate.DropPops(connID) }

func (svc *Service) newGate(o forward.Options) *forward.Gate {
	o.Clock, o.Log, o.Master = svc.o.Clock, svc.o.Log, func() bool { return svc.forwarding.Load() == nil }
	o.Serves = func(context.Context, string) bool { return true } // the address comes only then
	return forward.New(o)
}

func (svc *Service) endForwarding() {
	if svc.forwarding.Swap(nil) != nil {
		svc.gate.Release()
	}
}

// fenceAll closes all ordinary topics for the mirror of another cluster, and holds or forwards what still comes. mu is held.
func (svc *Service) fenceAll(c *insight.MirrorChange) error {
	if c.Spec == nil || c.ForwardTo == svc.o.Self.RouteAddr() {
		return invalidf("the broker to forward to is missing, or is this one")
	}
	svc.forwarding.Store(&forwarding{c.ForwardTo, c.Spec.Broker})
	if svc.gate.Hold(); c.ForwardTo != "" {
		svc.gate.Forward(c.ForwardTo, forwardTime)
		svc.o.WakePolls()
	}
	var names []string
	for name, t := range svc.o.Topics.Wrapper().TopicConfigTable {
		if waiting.Movable(name) && !svc.o.Topics.IsSystem(name) && t.Perm&codec.PermWrite != 0 {
			names = append(names, name)
		}
	}
	err := inOrder(func() error { return svc.Fence(true, names...) }, func() error { return svc.setWritable(names, 0) })
	if svc.o.DrainSends(); err != nil {
		svc.endForwarding()
	}
	return err
}

// liftFence undoes fenceAll.
func (svc *Service) liftFence() error {
	defer svc.endForwarding()
	fenced := svc.table.view.Load().fenced
	names := slices.DeleteFunc(slices.Collect(maps.Keys(fenced)), func(name string) bool { return !fenced[name].BySwitch })
	return inOrder(func() error { return svc.setWritable(names, codec.PermWrite) }, func() error {
		return svc.Fence(false, names...)
	})
}

func (svc *Service) setWritable(names []string, perm int32) error {
	var list []body.TopicConfig
	for _, name := range names {
		if t := svc.o.Topics.Get(name); t != nil {
			list = append(list, t.Config)
			list[len(list)-1].Perm = t.Config.Perm&^codec.PermWrite | perm
		}
	}
	if len(list) == 0 {
		return nil
	}
	return svc.o.Topics.Update(list...)
}

// checkForwarding warns if another broker does not take this one's requests.
func (svc *Service) checkForwarding(ctx context.Context, addr string) *insight.MirrorReport {
	report := &insight.MirrorReport{Phrases: wording.Table{}}
	if _, err := svc.o.Registrar.Client().Do(ctx, addr, newRequest(codec.ReqGetRetirement, nil, nil)); err != nil {
		report.Warnings = []string{report.Phrases.Sprintf("the source cannot forward late requests with its TLS settings and "+
			"its inner user, so direct clients will pause until their next route: %v", err)}
	}
	return report
}
