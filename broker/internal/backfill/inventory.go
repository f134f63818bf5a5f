package backfill

import (
	"fmt"
	"slices"
	"time"

	"skylark/internal/clock"
)

// noteCompared decides whether every hole in the archive is known, and otherwise returns whom that waits for. It is so if
// the archive was compared with a complete member's (vouched) or with all members', or if the store shows that it has no
// hole. A member's silence proves nothing, since it may have the only copy.
//
// Waiting for a deferred member would never end, so the replica may then lead provisionally.
func (svc *Service) noteCompared(peers []*peer, vouched bool) error {
	if svc.compared.Load() && !svc.provisional.Load() {
		return nil
	}
	if vouched || !slices.ContainsFunc(peers, func(p *peer) bool { return !p.answered }) || svc.fill.Intact() {
		return svc.setCompared(false)
	}
	if svc.compared.Load() {
		return nil
	}
	master := svc.peers[svc.o.Group.Master()]
	i := slices.IndexFunc(peers, func(p *peer) bool { return !p.answered && !p.deferred })
	if i >= 0 && (master == nil || !master.foreign() || !master.deferred) {
		return fmt.Errorf("member %s has not listed its archive, and no complete member answers", peers[i].addr)
	}
	svc.o.Log.Warn("a member cannot list its archive yet, so pulls that meet a hole in this one fail until it has")
	return svc.setCompared(true)
}

func (svc *Service) setCompared(provisional bool) error {
	svc.provisional.Store(provisional)
	if err := svc.countMissing(); err != nil {
		return err
	}
	svc.compared.Store(true)
	svc.o.Group.Changed()
	return nil
}

// saveInventory lets a complete replica prove after a restart that it still is.
func (svc *Service) saveInventory() {
	now := clock.Steady(svc.o.Clock)
	if svc.Lacks() != nil || !svc.compared.Load() || svc.provisional.Load() {
		svc.inventoryDue = now
	} else if now >= svc.inventoryDue && svc.mayArchive() && svc.o.Group.Replicated() {
		parts, err := svc.fill.SaveInventory()
		if err != nil {
			svc.o.Log.Debug("the inventory of the archive is not saved", "error", err)
		}
		svc.inventoryDue = now + (time.Duration(parts) * comparePace).Milliseconds()
	}
}
