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
func (svc *Service) noteCompared(peers []*peer, vouched bool) error {
	if svc.compared.Load() {
		return nil
	}
	if i := slices.IndexFunc(peers, func(p *peer) bool { return !p.answered }); i >= 0 && !vouched && !svc.fill.Intact() {
		return fmt.Errorf("member %s has not listed its archive, and no complete member answers", peers[i].addr)
	}
	svc.compared.Store(true)
	svc.o.Group.Changed()
	return nil
}

// saveInventory lets a complete replica prove after a restart that it still is.
func (svc *Service) saveInventory() {
	now := clock.Steady(svc.o.Clock)
	if svc.Lacks() != nil || !svc.compared.Load() {
		svc.inventoryDue = now
	} else if now >= svc.inventoryDue && svc.mayArchive() && svc.o.Group.Replicated() {
		parts, err := svc.fill.SaveInventory()
		if err != nil {
			svc.o.Log.Debug("the inventory of the archive is not saved", "error", err)
		}
		svc.inventoryDue = now + (time.Duration(parts) * comparePace).Milliseconds()
	}
}
