package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"skylark/client"
	"skylark/codec"
	"skylark/store"
)

const (
	// chunkBytes is the most that one request reads.
	chunkBytes = 512 << 10
	// chunksInFlight hide the round trip.
	chunksInFlight = 4
	// moreRefusals than in the last round end the copy from a member, so that a failing disk does not delay the copy from
	// the next one. If no other has those segments, each round gets further.
	moreRefusals = 8
)

var errNoRoom = errors.New("the disk of this replica is full or has failed")

// copyFrom copies what a member's listing has and this replica lacks. If that is all done, it closes the gap. It passes over
// damaged segments, which another member may have whole, unless salvage is set. A segment that the member cannot read fails
// the call, but only after the others have been copied.
//
// One segment is downloaded while the one before it is written, so two are in memory.
func (svc *Service) copyFrom(ctx context.Context, p *peer, gap store.LogGap, salvage bool) error {
	wants, err := svc.fill.Plan(p.listing)
	if err != nil {
		return err
	}
	if svc.remaining.Store(sizeOf(wants)); slices.ContainsFunc(wants, isMissing) && p.refusals == 0 {
		svc.o.Log.Info("archived messages are copied", "remote", p.addr, "segments", len(wants), "bytes", sizeOf(wants))
	}
	var buffers [2][]byte
	var writing errgroup.Group
	var refusal error // the first one
	var lastRefused store.ArchiveWant
	limit := p.refusals + moreRefusals
	p.damaged, p.refusals = false, 0
	for i, w := range wants {
		if p.refusals == limit || refusal != nil && svc.fill.DependsOn(w, lastRefused) {
			continue
		}
		object := slices.Grow(buffers[i%2][:0], int(w.Size()))[:w.Size()]
		buffers[i%2] = object
		if !svc.o.Store.CanLead() { // the rest of the disk is for the log
			return cmp.Or(writing.Wait(), errNoRoom)
		}
		failed := svc.download(ctx, p.addr, w.Segment(), object)
		if err := writing.Wait(); err == nil && client.IsResponse(failed, codec.RespQueryNotFound) {
			if !svc.fill.PutOff(w) {
				refusal, lastRefused, p.refusals = cmp.Or(refusal, failed), w, p.refusals+1
			}
			continue
		} else if err = cmp.Or(failed, err); err != nil {
			return err
		}
		writing.Go(func() error {
			err := svc.fill.Take(w, object, salvage)
			if store.IsCorrupt(err) {
				svc.o.Log.Warn("a member has sent a damaged segment", "remote", p.addr, "segment", w.Segment())
				p.damaged, err = true, nil
			} else if err == nil {
				svc.remaining.Add(-w.Size())
				svc.copied.Add(w.Size())
			}
			return err
		})
	}
	if err := cmp.Or(writing.Wait(), refusal); err != nil || p.damaged || !gap.Archive {
		return err
	}
	return svc.fill.Close(gap)
}

// download fills object with a segment of the member at addr.
func (svc *Service) download(ctx context.Context, addr, segment string, object []byte) error {
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(chunksInFlight)
	for from := 0; from < len(object); {
		rate := svc.o.Config.Own().ArchiveCopyBytesPerSecond
		part := object[from:min(len(object), from+int(min(chunkBytes, cmp.Or(rate, chunkBytes))))]
		h := &ReadHeader{Group: svc.o.Group.Name(), Segment: segment, From: int64(from), Size: int64(len(part))}
		if err := svc.pace(ctx, len(part)); err != nil {
			return cmp.Or(requests.Wait(), err)
		}
		requests.Go(func() error {
			answer, err := svc.call(ctx, callTimeout, addr, codec.ReqReadArchive, h)
			if err != nil {
				return err
			}
			defer svc.freeBody(answer.Body)
			if copy(part, answer.Body); len(answer.Body) != len(part) {
				return fmt.Errorf("%d bytes of %s have come in place of %d", len(answer.Body), segment, len(part))
			}
			return nil
		})
		from += len(part)
	}
	return requests.Wait()
}

// pace waits for as long as n bytes take at archiveCopyBytesPerSecond.
func (svc *Service) pace(ctx context.Context, n int) error {
	if rate := svc.o.Config.Own().ArchiveCopyBytesPerSecond; rate > 0 {
		pause, end := context.WithCancel(ctx)
		defer end()
		defer svc.o.Clock.AfterFunc(time.Duration(n)*time.Second/time.Duration(rate), end).Stop()
		<-pause.Done()
	}
	return ctx.Err()
}

func (svc *Service) newBody(n int) []byte {
	if n == chunkBytes {
		select {
		case b := <-svc.bodies:
			return b
		default:
		}
	}
	return make([]byte, n)
}

func (svc *Service) freeBody(b []byte) {
	if len(b) == chunkBytes {
		select {
		case svc.bodies <- b:
		default:
		}
	}
}
