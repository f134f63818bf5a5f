package backfill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/store"
)

// tierAnswerLife is how long the members' answers serve for more log files, so that one that hangs does not delay each.
const tierAnswerLife = time.Second

// noteTiers returns the members that have a tier, and why the others do not show that the group has none. It only ever
// raises the store's GroupTier.
func (svc *Service) noteTiers(ctx context.Context, peers []*peer) (tiered []*peer, unsure, err error) {
	known, least := svc.fill.GroupTier(), store.TierOff
	if known == store.TierExpected && svc.hasGap() {
		least = store.TierPossible
	}
	for _, p := range peers {
		switch has, failed := svc.hasTier(ctx, p); {
		case failed != nil:
			unsure = fmt.Errorf("member %s has not said whether it has a tier: %w", p.addr, failed)
			if p.foreign() && p.addr == svc.o.Group.Master() { // a gap would be filled from it all the same
				err = unsure
			}
		case p.status.MissesTier:
			if unsure = fmt.Errorf("member %s lacks them too", p.addr); svc.hasGap() {
				least = max(least, store.TierPossible)
			}
		case !has:
		// An earlier release cannot say what its tier has.
		case svc.hasGap() || p.foreign() && known != store.TierExpected:
			tiered, least = append(tiered, p), store.TierUnlisted
		default:
			tiered, least = append(tiered, p), max(least, store.TierExpected)
		}
	}
	if least > store.TierOff {
		err = errors.Join(err, svc.fill.BoundGroupTier(least, store.TierUnlisted))
	}
	return tiered, unsure, err
}

func (svc *Service) hasTier(ctx context.Context, p *peer) (bool, error) {
	if !p.foreign() {
		return p.err == nil && p.status.Tier, p.err
	}
	answer, err := svc.call(ctx, statusTimeout, p.addr, codec.ReqGetBrokerConfig, &struct{}{})
	if err != nil {
		return false, err
	}
	lines := strings.Fields(strings.ToLower(string(answer.Body)))
	set := func(line string) bool { return slices.Contains(lines, strings.ToLower(line)) }
	return set("messageStorePlugIn="+config.TieredPlugIn) &&
		!set("tieredStorageLevel=DISABLE") && !set("tieredStorageLevel=0"), nil
}

// askForTier runs before the store deletes a log file. Members that do not answer cannot hold it, or a dead one would fill
// the others' disks.
func (svc *Service) askForTier(ctx context.Context) {
	if clock.Steady(svc.o.Clock) < svc.tierAskDue.Load() {
		return
	}
	addrs, unknown := svc.o.Group.Members(ctx)
	if last := svc.surveyed.Load(); unknown != nil && last != nil {
		addrs = *last
	}
	peers := make([]*peer, len(addrs))
	for i, addr := range addrs {
		peers[i] = &peer{addr: addr}
	}
	svc.askStatus(ctx, peers)
	if _, _, err := svc.noteTiers(ctx, peers); err != nil || unknown != nil {
		svc.o.Log.Debug("the members were not asked for their tier", "error", errors.Join(unknown, err))
	}
	svc.tierAskDue.Store(clock.Steady(svc.o.Clock) + tierAnswerLife.Milliseconds())
}

// watchTier finds out what the others have in a tier whose settings this replica lacks, or that none has a tier any more.
func (svc *Service) watchTier(ctx context.Context) error {
	switch has, _ := svc.fill.HasTier(); {
	case has: // for a start without the settings
		return svc.fill.BoundGroupTier(store.TierPossible, store.TierUnlisted)
	case !svc.fill.MayLackTier():
		return errors.Join(svc.fill.ForgetOffTier(), svc.fill.BoundGroupTier(store.TierOff, store.TierOff))
	}
	now := clock.Steady(svc.o.Clock)
	if now < svc.tierDue && svc.fill.GroupTier() < store.TierPossible {
		return nil
	}
	if svc.hasGap() || svc.Lacks() != nil && svc.fill.LacksTier() == nil {
		return nil // a survey may wait for a dead member, and the rounds are more urgent
	}
	expected := svc.fill.GroupTier() != store.TierOff // otherwise askForTier may get a newer answer meanwhile
	peers, unknown := svc.survey(ctx)
	if len(peers) == 0 && unknown != nil {
		return unknown // the first role wakes the service
	}
	tiered, unsure, err := svc.noteTiers(ctx, peers)
	if err = errors.Join(unknown, unsure, err); err == nil && expected && len(tiered) == 0 && !svc.fill.MissesTier() {
		err = svc.fill.BoundGroupTier(store.TierOff, store.TierOff)
	}
	err = errors.Join(err, svc.learnTier(ctx, tiered))
	if svc.tierDue = now + completePause.Milliseconds(); err == nil {
		svc.tierDue = now + compareInterval.Milliseconds()
	}
	return err
}

// learnTier adds what the members know of their tier to the inventory.
func (svc *Service) learnTier(ctx context.Context, tiered []*peer) (err error) {
	listed := false
	for _, p := range tiered {
		if p.err == nil && !p.status.Gap && !svc.o.Group.AcceptsLoss(ctx) {
			err = errors.Join(err, p.wrap(svc.learnExpected(ctx, p, store.LogGap{}, true)))
			listed = listed || p.status.TierListed
		}
	}
	if err != nil || !listed {
		return err
	}
	return svc.fill.BoundGroupTier(store.TierOff, store.TierExpected)
}

// giveUpTier lets this replica lead without the messages of a tier whose settings it lacks.
func (svc *Service) giveUpTier() error {
	if !svc.fill.MayLackTier() {
		return nil
	}
	return errors.Join(svc.fill.ForgetOffTier(), svc.fill.BoundGroupTier(store.TierOff, store.TierExpected))
}
