package group

import "skylark/internal/rate"

// maxSharedAttributes bounds Manager.sharedAttributes.
const maxSharedAttributes = 4096

// passLimit gives g the receive limit that its attributes set. It keeps the tokens and the line of old. Either may be nil.
func (m *Manager) passLimit(old, g *Group) {
	var perSecond int64
	if g != nil {
		perSecond = rate.Of(g.Config.Attributes, rate.ReceiveRate)
	}
	var pacer *rate.Pacer
	if old != nil && old.ReceiveLimit != nil {
		pacer = old.ReceiveLimit
		pacer.SetRate(perSecond)
	}
	if perSecond == 0 {
		return
	}
	if g.ReceiveLimit = pacer; pacer == nil {
		g.ReceiveLimit = rate.NewPacer(m.o.Clock, perSecond)
	}
	if len(g.Config.Attributes) == 1 {
		g.Config.Attributes = m.share(g.Config.Attributes)
	}
}

// share returns one map for all groups whose only attribute is the same rate. A map is larger than the rest of a group.
func (m *Manager) share(attributes map[string]string) map[string]string {
	value := attributes[rate.ReceiveRate]
	known := *m.sharedAttributes
	if shared := known[value]; shared != nil {
		return shared
	}
	if len(known) >= maxSharedAttributes {
		clear(known)
	}
	known[value] = attributes
	return attributes
}
