package backfill

import (
	"context"
	"errors"
	"slices"

	"skylark/internal/clock"
	"skylark/store"
)

// watchTier finds out whether the others use a tier whose settings this replica lacks.
func (svc *Service) watchTier(ctx context.Context) error {
	if !svc.fill.MayLackTier() {
		return errors.Join(svc.fill.ForgetOffTier(), svc.fill.NoteGroupTier(svc.fill.HasTier() && svc.o.Group.Quorum()))
	}
	now := clock.Steady(svc.o.Clock)
	if now < svc.tierDue || svc.hasGap() || svc.Lacks() != nil && svc.fill.LacksTier() == nil {
		return nil // a survey may wait for a dead member, and the rounds are more urgent
	}
	peers, err := svc.survey(ctx)
	if len(peers) == 0 && err != nil {
		return err // the first role wakes the service
	}
	all := err == nil && !slices.ContainsFunc(peers, func(p *peer) bool { return p.err != nil })
	silent := slices.ContainsFunc(peers, func(p *peer) bool { return p.err != nil && !p.foreign() })
	tiered := slices.DeleteFunc(peers, func(p *peer) bool { return p.err != nil || !p.status.Tier })
	if all || len(tiered) > 0 {
		err = errors.Join(err, svc.fill.NoteGroupTier(len(tiered) > 0))
	}
	for _, p := range tiered {
		if !p.status.Gap && !svc.o.Group.AcceptsLoss(ctx) {
			err = errors.Join(err, p.wrap(svc.learnExpected(ctx, p, store.LogGap{}, true)))
		}
	}
	if svc.tierDue = now + completePause.Milliseconds(); !silent && err == nil {
		svc.tierDue = now + compareInterval.Milliseconds()
	}
	return err
}
