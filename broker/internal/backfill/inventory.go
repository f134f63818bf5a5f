package backfill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

// noteCompared decides whether every hole in the archive is known, and otherwise returns whom that waits for. It is so if
// the archive was compared with a complete member's (vouched) or with all members', or if the store shows that it has no
// hole. A member's silence proves nothing, since it may have the only copy.
//
// Waiting for a deferred member would never end, so the replica may then lead provisionally.
func (svc *Service) noteCompared(ctx context.Context, peers []*peer, vouched bool) error {
	if svc.proven() {
		return nil
	}
	// A master with a fixed role serves without a comparison, and can take nothing from a foreign slave.
	fixed := svc.o.Group.Serving() && svc.o.Group.FixedRoles()
	open := slices.DeleteFunc(slices.Clone(peers), func(p *peer) bool { return p.answered || fixed && p.foreign() })
	if vouched || len(open) == 0 || svc.fill.Intact() {
		return svc.setCompared(nil)
	}
	if !svc.compared.Load() {
		if err := svc.deferMembers(ctx, open); err != nil {
			return err
		}
	}
	if !svc.provisional() {
		svc.o.Log.Warn("pulls that meet a hole in the archive fail until a member has listed its own", "remote", open[0].addr)
	}
	return svc.setCompared(&open[0].addr)
}

// deferMembers returns nil if the replica need not wait for these members. Those that are about to give up their logs
// archive them first.
func (svc *Service) deferMembers(ctx context.Context, open []*peer) error {
	if m := svc.peers[svc.o.Group.Master()]; m != nil && m.foreign() && m.deferred {
		return nil // a rolling upgrade must be able to go on
	}
	for _, p := range open {
		if !p.deferred {
			return fmt.Errorf("member %s has not listed its archive, and no complete member answers", p.addr)
		}
		if p.status.Gap {
			continue
		}
		h := &ListHeader{Group: svc.o.Group.Name(), ArchiveLog: true}
		if _, err := svc.call(ctx, callTimeout, p.addr, codec.ReqListArchive, h); err != nil {
			return p.wrap(err)
		}
	}
	return nil
}

// awaitMerges tells the store whose records its pulled queues must have. Of the members that run an earlier release only the
// master counts, so that a rolling upgrade can go on and serves no less than that master did.
func (svc *Service) awaitMerges(peers []*peer) {
	able := map[string]bool{}
	for _, p := range peers {
		able[p.addr] = !p.foreign() || p.addr == svc.o.Group.Master() && !p.denied && !p.imported
	}
	addr, err := svc.fill.AwaitMembers(able)
	if err != nil {
		svc.o.Log.Error("the displaced segments of a compacted queue are kept for another try", "error", err)
	}
	if addr != "" {
		svc.unmerged.Store(&addr)
	} else {
		svc.unmerged.Store(nil)
	}
}

func (svc *Service) provisional() bool { return svc.awaited.Load() != nil }

// proven reports whether the archive has no hole but those that missing stands for.
func (svc *Service) proven() bool { return svc.compared.Load() && !svc.provisional() }

func (svc *Service) setCompared(awaited *string) error {
	svc.awaited.Store(awaited)
	if err := svc.countMissing(); err != nil {
		return err
	}
	if !svc.compared.Swap(true) && svc.Lacks() == nil {
		svc.o.Group.Changed()
	}
	return nil
}

// saveInventory lets a complete replica prove after a restart that it still is.
func (svc *Service) saveInventory() {
	now := clock.Steady(svc.o.Clock)
	if svc.Lacks() != nil || !svc.proven() {
		svc.inventoryDue = now
	} else if now >= svc.inventoryDue && svc.mayArchive() && svc.o.Group.Replicated() {
		parts, err := svc.fill.SaveInventory()
		if err != nil {
			svc.o.Log.Debug("the inventory of the archive is not saved", "error", err)
		}
		svc.inventoryDue = now + (time.Duration(parts) * comparePace).Milliseconds()
	}
}
