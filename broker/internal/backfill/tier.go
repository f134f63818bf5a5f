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
		return svc.fill.ForgetOffTier()
	}
	now := clock.Steady(svc.o.Clock)
	if now < svc.tierDue || svc.hasGap() || svc.Lacks() != nil && svc.fill.LacksTier() == nil {
		return nil // a survey may wait for a dead member, and the rounds are more urgent
	}
	peers, err := svc.survey(ctx)
	if err == nil {
		svc.tierDue = now + compareInterval.Milliseconds()
	}
	for _, p := range peers {
		if p.err != nil {
			continue
		}
		if p.hasTier = p.status.Tier; p.hasTier && !p.status.Gap && !svc.o.Group.AcceptsLoss(ctx) {
			err = errors.Join(err, p.wrap(svc.learnExpected(ctx, p, store.LogGap{}, true)))
		}
	}
	svc.fill.NoteOthersTier(slices.ContainsFunc(peers, func(p *peer) bool { return p.hasTier }))
	return err
}
