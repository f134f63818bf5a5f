package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// searchWorkers is how many segments a search by key looks at together.
const searchWorkers = 16

// maxSearches bounds how often a search begins while its segments are being replaced.
const maxSearches = 16

var errReplaced = errors.New("the segment was replaced or has expired")

// onCurrentSegments runs a search, which pins no segment, and begins it again if one leaves the catalog under it.
func onCurrentSegments[T any](search func() (T, error)) (found T, err error) {
	for range maxSearches {
		if found, err = search(); !errors.Is(err, errReplaced) {
			break
		}
	}
	return found, err
}

// OffsetByTime is the first offset before end whose record was stored at millis or later, or else end. With an error it is
// an offset that is not behind the right one.
func (a *Archive) OffsetByTime(k base.QueueKey, millis, end int64) (int64, error) {
	found, err := onCurrentSegments(func() (int64, error) { return a.offsetInCatalog(k, millis, end) })
	for sp, ok := a.vanishedIn(k, 0, found); ok; sp, ok = a.vanishedIn(k, sp.To, found) {
		if sp.maxTime >= millis {
			return sp.From, cmp.Or(err, lossError(sp.segment, "missing"))
		}
	}
	return found, err
}

func (a *Archive) offsetInCatalog(k base.QueueKey, millis, end int64) (int64, error) {
	if err := a.unloaded(k.Topic); err != nil {
		return 0, err
	}
	var listed int64
	incomplete := a.incomplete(k.Topic)
	for _, sp := range a.catalog.spans(k, end) {
		listed = sp.To
		for at := sp.From; sp.maxTime >= millis && at < sp.To; {
			p, err := a.indexOf(sp.segment, mayWait)
			if err != nil {
				return at, err
			}
			for i := 0; i < len(p.index) && p.index[i].maxTime < millis; i++ {
				at = max(at, min(p.index[i].next, sp.To-1))
			}
			c, err := a.read(k, at, sp.To, mayWait)
			if err != nil {
				return at, err
			}
			if i := slices.IndexFunc(c.Records, func(r Record) bool { return r.StoreTime() >= millis }); i >= 0 {
				return c.Records[i].Offset, nil
			}
			at = c.Next
		}
	}
	if incomplete != nil && listed < end {
		return listed, incomplete
	}
	return end, nil
}

// OffsetBefore is the offset of the last record before end, or end if there is none.
func (a *Archive) OffsetBefore(k base.QueueKey, end int64) (int64, error) {
	return onCurrentSegments(func() (int64, error) { return a.offsetBefore(k, end) })
}

func (a *Archive) offsetBefore(k base.QueueKey, end int64) (int64, error) {
	for _, sp := range slices.Backward(a.catalog.spans(k, end)) {
		if sp.count == sp.next-sp.first {
			return sp.To - 1, nil
		}
		last := end
		if err := a.each(sp, func(r Record) { last = r.Offset }); err != nil {
			return sp.From, err
		}
		if last < end {
			return last, nil
		}
	}
	return end, nil
}

// each visits the records of a span, past the cache.
func (a *Archive) each(sp span, visit func(Record)) error {
	index, _, err := a.readIndex(sp.segment)
	for i := 0; i < len(index) && err == nil; i++ {
		var list []Record
		list, err = a.readBlock(sp.segment, index[i])
		for _, r := range clip(list, sp.From, sp.To) {
			visit(r)
		}
	}
	return err
}

// Query returns the newest records of a topic below the log that have a key and satisfy match, oldest first. It reads the
// key hashes of the segments in the time range, and only the blocks that they point to.
func (a *Archive) Query(topic, key string, limit int, beginMillis, endMillis int64, match func([]byte) bool,
) ([][]byte, error) {
	return onCurrentSegments(func() ([][]byte, error) { return a.query(topic, key, limit, beginMillis, endMillis, match) })
}

func (a *Archive) query(topic, key string, limit int, beginMillis, endMillis int64, match func([]byte) bool,
) ([][]byte, error) {
	var spans []span
	unlisted, incomplete := a.unloaded(topic), a.incomplete(topic)
	for _, id := range a.local.Queues.QueueIDs(topic) {
		k := base.QueueKey{Topic: topic, QueueID: id}
		front := a.frontOf(k)
		unlisted = cmp.Or(unlisted, a.awaitedProof(k))
		if spans = append(spans, a.catalog.spans(k, front)...); front > 0 && a.catalog.gapFrom(k, front-1) < front {
			unlisted = cmp.Or(unlisted, incomplete) // an old listing ends before the log begins
		}
	}
	spans = slices.DeleteFunc(spans, func(sp span) bool { return sp.maxTime < beginMillis || sp.minTime > endMillis })
	found, err := a.search(spans, checksum([]byte(key)), limit, match)
	return found, cmp.Or(err, unlisted)
}

func (a *Archive) search(spans []span, hash uint32, limit int, match func([]byte) bool) (found [][]byte, err error) {
	ctx, cancel := a.within(maxWait)
	defer cancel()
	slices.SortFunc(spans, func(x, y span) int { return cmp.Compare(y.maxTime, x.maxTime) })
	var mu sync.Mutex
	err = base.ForEach(spans, searchWorkers, func(sp span) error {
		mu.Lock()
		enough := len(found) == limit && record.StoreTimestamp(found[0]) > sp.maxTime
		mu.Unlock()
		if enough {
			return nil
		}
		return a.searchSpan(ctx, sp, hash, func(r Record) {
			if !match(r.Bytes) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			i, _ := slices.BinarySearchFunc(found, r.Bytes, byAge)
			found = slices.Insert(found, i, slices.Clone(r.Bytes))
			found = found[max(len(found)-limit, 0):]
		})
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w; a shorter time range may help", errSlow)
	}
	return found, err
}

func byAge(x, y []byte) int {
	return cmp.Or(cmp.Compare(record.StoreTimestamp(x), record.StoreTimestamp(y)),
		cmp.Compare(record.PhyOffset(x), record.PhyOffset(y)))
}

// searchSpan visits the records of the blocks that may have a hash.
func (a *Archive) searchSpan(ctx context.Context, sp span, hash uint32, visit func(Record)) error {
	tail, err := a.readRange(ctx, sp.segment, sp.dataBytes, sp.size()-sp.dataBytes)
	if err != nil {
		return err
	}
	index, intact := sp.parseIndex(tail[sp.keyBytes:])
	if !intact {
		return a.each(sp, visit)
	}
	for i, ref := range index {
		keys := tail[ref.keys.From:ref.keys.To]
		if checksum(keys) == ref.keySum && !bytes.Contains(keys, be.AppendUint32(nil, hash)) {
			continue
		}
		p := a.request(partKey{sp.segment, i}, ref, mayWait)
		if err := a.await(p, mayWait); err != nil {
			return err
		}
		p.spent.Store(true)
		for _, r := range clip(p.records, sp.From, sp.To) {
			visit(r)
		}
	}
	return nil
}

// RecordAt returns a copy of the record that names a log offset, or nil. Of the hurried calls, only one at a time waits for
// a tier.
func (a *Archive) RecordAt(phyOffset int64, hurried bool) ([]byte, error) {
	return onCurrentSegments(func() ([]byte, error) { return a.recordAt(phyOffset, hurried) })
}

// MayLackRecord returns an error if a record from before the log may exist although RecordAt does not find it. A log offset
// names no topic, so whatever holds up the reads of any topic counts. It does not wait.
func (a *Archive) MayLackRecord(phyOffset int64) error {
	switch {
	case phyOffset >= int64(a.local.CommitLog.MinOffset()):
		return nil
	case !a.complete.Load() || a.listedAsSlave.Load() || a.replacing.Load():
		return *cmp.Or(a.failure.Load(), &errLoading)
	case a.filling():
		return errFilling
	}
	covers := func(s *segment) bool { return s.firstPhy <= phyOffset && phyOffset < s.endPhy }
	for s := range a.backfill.suspects.segments.Range {
		if suspect := new(s.(segment)); covers(suspect) {
			return repairError{suspect}
		}
	}
	for _, sp := range a.vanished.everySpan() {
		if covers(sp.segment) && a.stopsAtLoss() {
			return lossError(sp.segment, "missing")
		}
	}
	importedLater := func(sp span) bool { return sp.count > 0 && sp.firstPhy == sp.endPhy && phyOffset < sp.firstPhy }
	err := a.backfill.LacksTier()
	for k := range a.unproven.queues.Range {
		err = cmp.Or(err, a.awaitedProof(k.(base.QueueKey)))
	}
	for _, k := range a.catalog.keys() {
		if err == nil && a.local.Queues.Lookup(k.Topic, k.QueueID) == nil { // RecordAt passes over its segments
			err = a.Unnumbered(k)
		}
		if err == nil && slices.ContainsFunc(a.catalog.spans(k, math.MaxInt64), importedLater) {
			err = errImported
		}
	}
	return err
}

func (a *Archive) recordAt(phyOffset int64, hurried bool) ([]byte, error) {
	var spans []span
	for _, k := range a.catalog.keys() {
		if offset := phyOffset - importedPhyOffset(k, 0); offset >= 0 && offset < 1<<importedOffsetBits {
			if sp, ok := a.catalog.from(k, offset); ok {
				spans = append(spans, sp)
			}
		} else if phyOffset < int64(a.local.CommitLog.MinOffset()) {
			spans = append(spans, slices.DeleteFunc(a.catalog.spans(k, a.frontOf(k)), func(sp span) bool {
				return phyOffset < sp.firstPhy || phyOffset >= sp.endPhy
			})...)
		}
	}
	if len(spans) == 0 {
		return nil, nil
	}
	if phyOffset < int64(a.local.CommitLog.MinOffset()) || len(spans) == 1 {
		if b := a.cachedRecord(spans, phyOffset); b != nil {
			return b, nil
		}
	}
	if hurried && !a.compacts() {
		if !a.lookingUp.CompareAndSwap(false, true) {
			return nil, errors.New("store: another message is being looked up in tiered storage; try again")
		}
		defer a.lookingUp.Store(false)
	}
	found, err := a.search(spans, uint32(phyOffset), 2, func(b []byte) bool { return record.PhyOffset(b) == phyOffset })
	if len(found) != 1 { // two imported queues may have the same hash
		return nil, err
	}
	return found[0], nil
}

func (a *Archive) cachedRecord(spans []span, phyOffset int64) []byte {
	for _, sp := range spans {
		for block := indexPart; block < int(sp.blocks); block++ {
			a.cache.mu.Lock()
			p := a.cache.parts[partKey{sp.segment, block}]
			if a.cache.mu.Unlock(); p == nil || !p.loaded() {
				continue
			}
			for _, r := range clip(p.records, sp.From, sp.To) {
				if record.PhyOffset(r.Bytes) == phyOffset {
					return slices.Clone(r.Bytes)
				}
			}
		}
	}
	return nil
}
