package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store"
)

// Two comparisons with one member are compareInterval apart, and comparePace more for each segment that it has.
const compareInterval, comparePace = 30 * time.Second, 5 * time.Millisecond

var errNoSource = errors.New("no member that has them answers")

// peer is another member.
type peer struct {
	addr      string
	status    Status
	err       error        // of the last request for its status
	dueMillis int64        // when it is compared again, in steady time
	learnedIn store.LogGap // the last gap for which it has listed the tier's objects
	// listing is kept while this replica lacks some of it, so a member that stops answering makes no hole go unnoticed.
	listing  *store.ArchiveListing
	imported bool // it is foreign, and was pulled from
	denied   bool // it is foreign, and has refused a pull
	answered bool // it has shown what it can offer, since the start or the last gap
	deferred bool // it runs, but cannot do that before it has caught up with a master or was upgraded
	listed   bool // in this round
	damaged  bool // it has sent a damaged segment in this round
	refusals int  // the segments that it could not read in the last copy
}

func (p *peer) foreign() bool { return errors.Is(p.err, ErrForeign) }

// vouches reports whether the member's archive is known to have no hole.
func (p *peer) vouches() bool { return p.status.Complete && !p.status.Provisional }

// round asks the members for what this replica lacks, or may lack.
func (svc *Service) round(ctx context.Context) error {
	if svc.fill.Gap().QueueEnds && svc.o.Group.ImportTables(ctx) {
		if err := svc.importQueueEnds(ctx); err != nil {
			return err
		}
	}
	stateless := svc.lacksImage()
	if !stateless {
		svc.tablesCount.Store(false)
	}
	if damage, _ := svc.fill.Repairs(); svc.Lacks() == nil && !stateless && !damage && !svc.mayHaveHoles() {
		if svc.compared.Store(true); svc.provisional() {
			return svc.setCompared(nil)
		}
		return nil
	}
	peers, unknown := svc.survey(ctx)
	if stateless && unknown == nil {
		svc.tablesCount.Store(!slices.ContainsFunc(peers, func(p *peer) bool { return p.err != nil || p.status.HasImage }))
	}
	var err error
	if gap := svc.fill.Gap(); !gap.QueueEnds {
		if gap.Archive && svc.fill.MayLackTier() {
			_, _, err = svc.noteTiers(ctx, peers)
		}
		if err == nil {
			err = svc.compare(ctx, gap, peers, unknown == nil)
		}
	}
	if lacks := svc.Lacks(); lacks != nil && !slices.ContainsFunc(peers, svc.canHelp) && svc.o.Group.AcceptsLoss(ctx) {
		svc.o.Log.Error("no complete member answers, so this one leads with what it has", "reason", lacks)
		if err := svc.takeNewestTables(ctx, peers); err != nil {
			svc.o.Log.Error("the newer tables of another member are not taken", "error", err)
		}
		clear(svc.peers)
		svc.tablesCount.Store(true)
		svc.o.Store.GiveUpQueueEnds()
		return errors.Join(svc.fill.ForgetVanished(), svc.giveUpTier(), svc.AcceptGap(), svc.setCompared(nil))
	}
	if (svc.provisional() || svc.unmerged.Load() != nil) && svc.o.Group.AcceptsLoss(ctx) {
		svc.awaitMerges(nil)
		svc.o.Log.Error("not every member has listed its archive, and consumers now skip what this one lacks")
		return errors.Join(svc.fill.ForgetVanished(), svc.setCompared(nil))
	}
	return cmp.Or(unknown, err)
}

// takeNewestTables keeps a replica that leads without a snapshot from replacing the group's tables by empty ones.
func (svc *Service) takeNewestTables(ctx context.Context, peers []*peer) error {
	if svc.o.State.HasImage() || len(peers) == 0 {
		return nil
	}
	best := slices.MaxFunc(peers, func(a, b *peer) int { return cmp.Compare(a.status.TablesAt, b.status.TablesAt) })
	if best.status.TablesAt <= svc.o.State.TablesAt() {
		return nil
	}
	answer, err := svc.call(ctx, callTimeout, best.addr, codec.ReqListArchive,
		&ListHeader{Group: svc.o.Group.Name(), Tables: true})
	if err != nil {
		return err
	}
	return svc.o.State.ImportTables(answer.Body)
}

// canHelp reports whether a member can take the role from this replica, or is giving it what it lacks.
func (svc *Service) canHelp(p *peer) bool {
	if svc.o.Group.Serving() || p.status.Learner {
		return p.err == nil && p.listing != nil
	}
	return p.foreign() || p.err == nil && p.status.Complete && p.status.LogEnd >= svc.o.Store.MinPhyOffset()
}

// survey returns the members with their present status, the master last: it has other work.
func (svc *Service) survey(ctx context.Context) (peers []*peer, unknown error) {
	addrs, unknown := svc.o.Group.Members(ctx)
	master := svc.o.Group.Master()
	if unknown != nil {
		addrs = slices.AppendSeq(addrs, maps.Keys(svc.peers))
	}
	addrs = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(addrs))), func(a string) bool { return a == master })
	if master != "" {
		addrs = append(addrs, master)
	}
	svc.surveyed.Store(&addrs)
	maps.DeleteFunc(svc.peers, func(addr string, _ *peer) bool { return !slices.Contains(addrs, addr) })
	for _, addr := range addrs {
		p := cmp.Or(svc.peers[addr], &peer{addr: addr})
		svc.peers[addr], peers, p.listed, p.damaged = p, append(peers, p), false, false
	}
	svc.askStatus(ctx, peers)
	return peers, unknown
}

func (svc *Service) askStatus(ctx context.Context, peers []*peer) {
	var wg sync.WaitGroup
	for _, p := range peers {
		wg.Go(func() { p.status, p.err = svc.StatusOf(ctx, p.addr) })
	}
	wg.Wait()
}

// compare lists the archives that are due and copies from them. all means that peers are all the members.
func (svc *Service) compare(ctx context.Context, gap store.LogGap, peers []*peer, all bool) (err error) {
	damage, repaired := svc.fill.Repairs()
	lacking := gap.Archive || svc.missing.Load()
	if gap.Archive {
		svc.compared.Store(false)
	}
	if svc.o.Group.Serving() {
		svc.fill.PostponeMerges()
	}
	for _, p := range peers {
		p.answered, p.imported, p.deferred = p.answered && !gap.Archive, p.imported && !gap.Archive, false
		switch {
		case p.err != nil:
			p.dueMillis = 0
		case p.status.Gap: // its segments may be those of deleted topics
			p.dueMillis, p.listing, p.deferred = 0, nil, true
		case p.status.LogEnd < svc.o.Store.MinPhyOffset(): // so may its, and it needs a master to find out
			p.dueMillis, p.deferred = 0, true
		case lacking || damage || p.vouches() && !svc.proven() || clock.Steady(svc.o.Clock) >= p.dueMillis:
			err = errors.Join(err, p.wrap(svc.list(ctx, p, gap)))
		}
	}
	if all {
		svc.awaitMerges(peers)
		defer svc.awaitMerges(peers)
	}
	if err := svc.countMissing(); err != nil {
		return err
	}
	sources := sourcesOf(peers)
	vouched := len(sources) > 0 && sources[0].vouches()
	needsMaster := !vouched || !gap.Archive && !svc.missing.Load() && svc.unmerged.Load() != nil
	if m := svc.peers[svc.o.Group.Master()]; needsMaster && m != nil && m.foreign() {
		err = errors.Join(err, svc.importFrom(ctx, m, gap))
		if vouched = vouched || m.imported; !vouched && !m.denied && svc.unmerged.Load() != nil {
			all = false // once that master is a slave, nothing waits for its records
		}
	}
	var unsure error
	if all {
		unsure = svc.noteCompared(ctx, peers, vouched)
	}
	if len(sources) == 0 && lacking {
		return errors.Join(cmp.Or(err, errNoSource), svc.dropListings())
	}
	for _, p := range sources {
		failed := p.wrap(svc.copyFrom(ctx, p, gap, false))
		if err = errors.Join(err, failed); failed != nil || p.damaged {
			svc.fill.PostponeMerges()
		}
		if failed == nil {
			err = errors.Join(err, svc.fill.NoteMerged(p.listing))
		}
	}
	// What is damaged on every member cannot be had whole.
	if all && err == nil && !slices.ContainsFunc(peers,
		func(p *peer) bool { return !p.listed && !p.status.Gap && !p.foreign() }) {
		for _, p := range sources {
			if p.damaged {
				err = errors.Join(err, p.wrap(svc.copyFrom(ctx, p, gap, true)))
			}
		}
		if err == nil && !slices.ContainsFunc(peers, func(p *peer) bool { return p.status.Gap }) {
			repaired()
		}
	}
	return errors.Join(err, unsure, svc.dropListings())
}

// sourcesOf returns the members that were listed, the complete ones first. The first source closes a gap, and one with a
// hole would leave old segments in place, with keys that were deleted in the gap.
func sourcesOf(peers []*peer) []*peer {
	var proven, complete, others []*peer
	for _, p := range peers {
		switch {
		case !p.listed:
		case !p.vouches():
			others = append(others, p)
		case p.listing.Proven():
			proven = append(proven, p)
		default:
			complete = append(complete, p)
		}
	}
	return slices.Concat(proven, complete, others)
}

func (p *peer) wrap(err error) error {
	if err != nil {
		p.dueMillis, err = 0, fmt.Errorf("member %s: %w", p.addr, err)
	}
	return err
}

// list gets a member's offers, and sets aside what they show to be outdated.
func (svc *Service) list(ctx context.Context, p *peer, gap store.LogGap) error {
	listing, count, err := svc.listingOf(ctx, p.addr, &ListHeader{Gap: gap.Archive})
	if err == nil && gap.Archive {
		err = svc.fill.Prune(gap, listing)
	}
	if err == nil && (p.listing != nil || !svc.proven()) { // this replica's copy may have shown it that a segment is gone
		err = svc.learnExpected(ctx, p, gap, false)
	}
	if err == nil && gap.Archive && p.learnedIn != gap {
		if err = svc.learnExpected(ctx, p, gap, true); err == nil {
			p.learnedIn = gap
		}
	}
	if err == nil {
		listing.Complete = p.vouches()
		p.listing, p.listed, p.answered = listing, true, true
		p.dueMillis = clock.Steady(svc.o.Clock) + (compareInterval + time.Duration(count)*comparePace).Milliseconds()
	}
	return err
}

// learnExpected gets the segments that a member cannot offer, but that consumers must not pass over.
func (svc *Service) learnExpected(ctx context.Context, p *peer, gap store.LogGap, tier bool) error {
	listing, _, err := svc.listingOf(ctx, p.addr, &ListHeader{Gap: gap.Archive, Expected: true, Tier: tier})
	if err != nil {
		return err
	}
	return svc.fill.Expect(tier, gap, listing)
}

func isMissing(w store.ArchiveWant) bool { return w.Missing }

func sizeOf(wants []store.ArchiveWant) (n int64) {
	for _, w := range wants {
		n += w.Size()
	}
	return n
}

// countMissing publishes what the listings have and this replica lacks.
func (svc *Service) countMissing() error {
	var all []store.ArchiveWant
	var most int64
	for _, p := range svc.peers {
		if p.listing != nil {
			wants, err := svc.fill.Plan(p.listing)
			if err != nil {
				return err
			}
			all, most = append(all, wants...), max(most, sizeOf(wants))
		}
	}
	err := svc.fill.Await(all, svc.provisional())
	svc.remaining.Store(most)
	if missing := slices.ContainsFunc(all, isMissing); svc.missing.Swap(missing) != missing {
		svc.o.Group.Changed()
	}
	return err
}

// dropListings frees those of which nothing is missing.
func (svc *Service) dropListings() error {
	for _, p := range svc.peers {
		if p.listing != nil {
			if wants, err := svc.fill.Plan(p.listing); err == nil && !slices.ContainsFunc(wants, isMissing) {
				p.listing = nil
			}
		}
	}
	return svc.countMissing()
}
