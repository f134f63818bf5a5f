package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"skylark/broker/internal/tasks"
	"skylark/broker/replicas"
	"skylark/store"
)

// Ready returns why the broker neither takes messages as a master nor follows one as a slave, or nil.
func (node *Node) Ready() error {
	if st := node.Replicas(); node.controlled != nil && st.Stage != replicas.StageRunning {
		err := fmt.Errorf("the controllers at %s have given the broker no role yet (stage %v)",
			node.o.Config.Broker().ControllerAddr, st.Stage)
		if node.o.Store.AwaitsQueueEnds() { // which may be why
			return errors.Join(err, node.Lacks())
		}
		return err
	}
	if err := node.Lacks(); err != nil && !node.o.Self.Acting.Load() {
		return err
	}
	if node.o.Self.Isolated.Load() {
		return errors.New("the broker stays out of the routes until it has caught up with its group")
	}
	if !node.o.Self.IsSlave() {
		_, why := node.o.Store.Writable()
		if node.Replicas().Role.SyncStateSetEpoch <= 1 { // a restore starts the others only when the first member is ready
			return why
		}
		return cmp.Or(why, node.lacksReplicas())
	}
	if err := node.o.Store.NotDurable(); err != nil {
		return err
	}
	switch link := node.clientStatus(); {
	case node.o.Self.Acting.Load():
	case link.Master == "":
		return errors.New("this slave knows no master")
	case !link.Activated:
		return fmt.Errorf("this slave is not connected to its master at %s", link.Master)
	case node.masterUnreachable():
		return fmt.Errorf("this slave cannot connect to its master at %s", node.master())
	case node.controlled != nil && !node.o.Config.Store().AsyncLearner && !node.Replicas().InSync:
		return errors.New("this slave is not in the SyncStateSet")
	}
	return nil
}

// lacksReplicas returns an error if this is a master in controller mode that refuses sends for want of slaves.
func (node *Node) lacksReplicas() error {
	if s := node.AutoSwitchHA(); s != nil && s.Admit() != store.PutOK {
		return errors.New("this master refuses sends, because too few slaves are connected and in sync")
	}
	return nil
}

// Serves returns why a proxy that reaches only this broker is of no use to clients, or nil.
// With fixed roles, a slave serves too.
func (node *Node) Serves() error {
	if node.controlled == nil {
		return nil
	}
	return cmp.Or(node.Leads(), node.lacksReplicas())
}

// Leads returns why a load balancer must not take this broker for the master, or nil. A master with a full disk leads, since
// its consumers still need it.
func (node *Node) Leads() error {
	if node.o.Self.IsSlave() {
		return errors.New("this broker is a slave")
	}
	if node.o.Self.Isolated.Load() || node.Standby() {
		return errors.New("this broker does not serve as master yet")
	}
	st, c := node.Replicas(), node.o.Config.Broker()
	if st.Fenced {
		return errors.New("no controller has confirmed this master within controllerLeaseMillis")
	}
	overdue := tasks.Millis(c.SyncBrokerMetadataPeriod) + tasks.Millis(c.ControllerHeartBeatTimeoutMills)
	if st.Role.Master && len(st.Role.SyncStateSet) > 1 && node.o.Clock.Now().Sub(st.Confirmed) > overdue &&
		len(node.Slaves()) == 0 {
		return errors.New("this master hears neither controllers nor slaves, and may have been replaced")
	}
	return nil
}
