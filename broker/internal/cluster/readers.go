package cluster

import (
	"cmp"
	"errors"
)

var errNotShared = errors.New("the replica group cannot confirm a reader now")

// ConfirmReaders waits until the replica group has the new entries of a master's roster.
func (node *Node) ConfirmReaders() error {
	end := node.o.Store.MaxPhyOffset()
	switch {
	case node.Standby():
		return ErrNotMaster
	case !node.o.State.Logging():
		return nil
	case end == 0: // it may have lost its disk, and must stay empty
		return errNotShared
	}
	return cmp.Or(node.o.State.Sync(), node.o.Services.Durable.Wait(end))
}

// OfferReaders gives the master the readers that only this slave has, and waits until they come back in state records.
func (node *Node) OfferReaders() error {
	if !node.Linked() || !node.link.is(loggingMaster) || !node.SharesReaders() {
		return errNotShared
	}
	err := node.applyMastersLog(node.o.Registrar.Context(), node.o.Tables.Roster.Offer())
	if !node.o.Self.IsSlave() { // its own state records are not confirmed by that
		return errNotShared
	}
	return err
}

// SharesReaders is false on the slave of RocketMQ or of an earlier release. It does not wait.
func (node *Node) SharesReaders() bool {
	return !node.o.Self.IsSlave() || !node.link.ignoresReaders.Load()
}

// ElectedAt returns when this broker last took over from an earlier master, in ms.
func (node *Node) ElectedAt() int64 { return node.electedAt.Load() }
