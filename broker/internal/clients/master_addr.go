package clients

import (
	"errors"

	"skylark/reactor"
)

var errMisdirected = errors.New("broker: no longer the master that this client has dialled")

// hasMasterAddr reports whether clients may come through an address that follows the master.
func (svc *Service) hasMasterAddr() bool { return svc.o.Config.Own().MasterAddrs != "" }

// DismissFromSlave closes a connection that was opened while this slave was master. With a fixed master address the route
// never changes, so only a new connection takes the client to the new master.
func (svc *Service) DismissFromSlave(c reactor.Conn) {
	if s := SessionOf(c); s != nil && s.toMaster && svc.hasMasterAddr() {
		c.Close(errMisdirected)
	}
}

// unregisterElsewhere ends the membership that a client has on its connection from the time when this master was a slave.
// Its route may no longer name that address, and its queues would lie idle until the membership expires.
func (svc *Service) unregisterElsewhere(c reactor.Conn, clientID, group string) {
	if cg := svc.members.Get(group); cg == nil || !svc.hasMasterAddr() || !cg.Has(c) {
		return
	}
	if other := svc.members.Elsewhere(group, clientID, c.ID()); other != nil {
		if s := SessionOf(other); s != nil && !s.toMaster {
			svc.members.Unregister(group, other, false)
		}
	}
}
