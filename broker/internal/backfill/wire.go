package backfill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/store"
)

const (
	// statusTimeout is short, since a member that does not answer delays the others' turn.
	statusTimeout = time.Second
	callTimeout   = 10 * time.Second
	// dispatchWait is how long a member waits for its log to get as far as the one that asks.
	dispatchWait = time.Second
	// pageOffers is the length of a full page of a listing, and maxOffers that of the longest listing.
	pageOffers, maxOffers = 2048, 1 << 24
)

// ListHeader is the header of SKYLARK_LIST_ARCHIVE. Without LogStart it asks only for the Status.
type ListHeader struct {
	Group    string          `ext:"group,required"`
	LogStart store.PhyOffset `ext:"logStart"`
	// Applied is how far the member must have applied its log, so that it offers no topic which was deleted before LogStart.
	Applied store.PhyOffset `ext:"applied"`
	// Gap means that the asking replica has never had the log before LogStart, so the tier must get its share too.
	Gap bool `ext:"gap"`
	// Tables asks for the tables in place of offers.
	Tables bool `ext:"tables"`
	// ArchiveLog asks the member to archive what its log has, which may be the last copy, in place of offers.
	ArchiveLog bool `ext:"archiveLog"`
	// Expected asks for what store.Backfill.Expected gives in place of offers, of the tier if Tier is set.
	Expected bool `ext:"expected"`
	Tier     bool `ext:"tier"`
	// The last offer of the page before.
	Segment string `ext:"segment"`
	From    int64  `ext:"from"`
	To      int64  `ext:"to"`
}

// Status is the header of its response. The body is a page of offers, as a JSON array.
type Status struct {
	Complete bool            `ext:"complete"`
	Learner  bool            `ext:"learner"` // it is never elected
	HasImage bool            `ext:"hasImage"`
	Gap      bool            `ext:"gap"`
	TablesAt store.PhyOffset `ext:"tablesAt"` // see state.Log.TablesAt
	LogEnd   store.PhyOffset `ext:"logEnd"`
	// Provisional means that it may lead, but that another member may have archived messages which it lacks.
	Provisional bool `ext:"provisional"`
	// Tier means that it has the settings of a tier, and TierListed that it knows all objects there, as only a master
	// does. MissesTier is store.Backfill.MissesTier.
	Tier       bool `ext:"tier"`
	TierListed bool `ext:"tierListed"`
	MissesTier bool `ext:"missesTier"`
}

// ReadHeader is the header of SKYLARK_READ_ARCHIVE. The body of the response is the bytes.
type ReadHeader struct {
	Group   string `ext:"group,required"`
	Segment string `ext:"segment,required"`
	From    int64  `ext:"from"`
	Size    int64  `ext:"size,required"`
}

func (svc *Service) checkGroup(name string) error {
	if name != svc.o.Group.Name() {
		return refusal.Newf(codec.RespNoPermission, "this broker is no replica of %.200q", name)
	}
	return nil
}

// ServeList answers another member. It may wait for the disk and for the tier.
func (svc *Service) ServeList(h *ListHeader) (*Status, []byte, error) {
	if err := svc.checkGroup(h.Group); err != nil {
		return nil, nil, err
	}
	var page []byte
	proven := svc.proven() || !svc.mayHaveHoles() // first, because the offers grow until it holds
	if h.Tables {
		page = svc.o.State.ExportTables()
	} else if st := svc.o.Store; h.ArchiveLog && svc.o.Group.Quorum() { // elsewhere a failover may have undone its end
		if err := svc.fill.Prepare(min(st.DispatchedWhere(), st.FlushedWhere()), false); err != nil {
			return nil, nil, refusal.New(codec.RespSystemError, err.Error())
		}
	} else if h.LogStart > 0 {
		offers, err := svc.offers(h)
		if err != nil {
			return nil, nil, refusal.New(codec.RespSystemError, err.Error())
		}
		page, _ = json.Marshal(offers) // plain structs
	}
	end := svc.o.Store.MaxPhyOffset() // first, because a gap is recorded before the log that has it
	serving := svc.o.Group.Serving()  // first, because a slave's listing becomes stale when it leads
	tier, listed := svc.fill.HasTier()
	return &Status{Complete: svc.Lacks() == nil, HasImage: svc.o.State.HasImage(), Gap: svc.hasGap(), LogEnd: end,
		TablesAt: svc.o.State.TablesAt(), Learner: svc.o.Config.Store().AsyncLearner,
		Provisional: !proven, Tier: tier, TierListed: listed && serving, MissesTier: svc.fill.MissesTier()}, page, nil
}

func (svc *Service) hasGap() bool { return svc.fill.Gap() != store.LogGap{} }

func (svc *Service) offers(h *ListHeader) ([]store.ArchiveOffer, error) {
	if end := max(h.Applied, h.LogStart); !tasks.AwaitDispatch(context.Background(), svc.o.Clock, dispatchWait,
		svc.o.Store, end) {
		return nil, fmt.Errorf("the confirmed log has not reached %d", end)
	}
	if svc.o.State.CatchUp(); svc.hasGap() {
		return nil, errors.New("this replica lacks what lies before its log too")
	}
	if err := svc.fill.Prepare(h.LogStart, h.Gap); err != nil {
		return nil, err
	}
	after := store.ArchiveOffer{Segment: h.Segment, From: h.From, To: h.To}
	if h.Expected {
		return svc.fill.Expected(h.Tier, h.LogStart, after, pageOffers)
	}
	return svc.fill.Offers(after, pageOffers)
}

// ServeRead returns a part of a segment. It may wait for the disk.
func (svc *Service) ServeRead(h *ReadHeader) ([]byte, error) {
	if err := svc.checkGroup(h.Group); err != nil {
		return nil, err
	}
	if h.Size < 1 || h.Size > chunkBytes {
		return nil, refusal.Newf(codec.RespInvalidParameter, "size %d is not in [1, %d]", h.Size, chunkBytes)
	}
	data, err := svc.fill.ReadSegment(h.Segment, h.From, h.Size)
	if err != nil {
		return nil, refusal.New(codec.RespQueryNotFound, err.Error())
	}
	return data, nil
}

func (svc *Service) call(ctx context.Context, limit time.Duration, addr string, code int, header any,
) (*codec.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	req := protocol.NewRequest(code, header)
	return svc.client.Do(ctx, addr, req)
}

// ErrForeign is the status of a member that runs RocketMQ, or a release that lists no segments.
var ErrForeign = errors.New("the member lists no segments")

// StatusOf asks the member at addr.
func (svc *Service) StatusOf(ctx context.Context, addr string) (st Status, err error) {
	answer, err := svc.call(ctx, statusTimeout, addr, codec.ReqListArchive, &ListHeader{Group: svc.o.Group.Name()})
	if err == nil {
		err = codec.DecodeHeader(answer, &st)
	} else if svc.o.Group.Unsupported(ctx, addr, err) {
		err = ErrForeign
	}
	return st, err
}

// listingOf returns all offers that h asks of the member at addr, and their number.
func (svc *Service) listingOf(ctx context.Context, addr string, h *ListHeader,
) (_ *store.ArchiveListing, count int, _ error) {
	st, listing := svc.o.Store, &store.ArchiveListing{Member: addr}
	h.Group, h.LogStart = svc.o.Group.Name(), st.MinPhyOffset()
	// A deletion is recorded a little after its place in the log.
	if h.Applied = min(st.DispatchedWhere(), h.LogStart+store.PhyOffset(st.LogFileBytes())); h.LogStart == 0 {
		return listing, 0, nil
	}
	for count < maxOffers {
		var page []store.ArchiveOffer
		answer, err := svc.call(ctx, callTimeout, addr, codec.ReqListArchive, h)
		if err == nil {
			err = json.Unmarshal(answer.Body, &page)
		}
		if err == nil {
			err = listing.Add(page)
		}
		if count += len(page); err != nil || len(page) < pageOffers {
			return listing, count, err
		}
		last := page[len(page)-1]
		h.Segment, h.From, h.To = last.Segment, last.From, last.To
	}
	return nil, 0, fmt.Errorf("it offers more than %d segments", maxOffers)
}
