package store

import (
	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// matchEntry judges by the entry and, where that has an address, its unit. tagsKnown is false if the record has to tell:
// the unit, the record or the tags code may be lost, or it is a batch without tags of its own (see matchTags).
func (g *getter) matchEntry(filter MessageFilter, e *queue.Entry, u *queue.Unit) (match, tagsKnown bool) {
	if tagsCode := e.TagsCode; !queue.IsExtAddress(tagsCode) {
		match = filter.MatchQueueEntry(tagsCode)
		if !match && (tagsCode == 0 && (g.head.Kind == base.BatchKind || g.mayLackTags(e)) || isNoHash(tagsCode)) {
			return true, false
		}
		return match, true
	}
	if u.StoreTimestamp <= 0 || isNoHash(u.TagsCode) || g.mayLackTags(e) {
		return true, false
	}
	return filter.MatchQueueEntry(u.TagsCode) && (g.filter == nil || g.filter.MatchUnit(u.StoreTimestamp, u.BitMap)), true
}

// isNoHash reports whether no tag has this code, as with record.UnknownTagsCode or damage in its upper half.
func isNoHash(tagsCode int64) bool { return tagsCode != int64(int32(tagsCode)) }

func (g *getter) mayLackTags(e *queue.Entry) bool {
	return e.MayLackTags(e.Base, g.s.o.MappedFileSizeConsumeQueue)
}

// matchRecord asks the filter about a record.
func (g *getter) matchRecord(filter MessageFilter, b []byte) bool {
	if g.filter != nil {
		if _, at, end, ok := record.Plain(b); ok {
			g.look.properties = end - at
			return g.filter.MatchProperties(b[at:end:end])
		}
	}
	s := g.s
	rec, ok := s.reads.records.Get().(*codec.Record)
	if !ok {
		rec = new(codec.Record)
	}
	parsed, err := codec.ParseRecord(b, false)
	*rec = parsed
	match := err != nil || filter.MatchRecord(rec)
	*rec = codec.Record{} // no pointer into the log stays behind
	s.reads.records.Put(rec)
	return match
}

// tagsCodeOf is the tagsCode of a record: for entries that have an address into ConsumeQueueExt in its place, when that is
// not enabled or lost the unit. 0 if the bytes are no record.
func (g *getter) tagsCodeOf(b []byte) int64 {
	rec, err := codec.ParseRecord(b, false)
	if err != nil || rec.IsBlank() {
		return 0
	}
	var d record.Dispatch
	d.Fill(&rec, rec.PhyOffset, g.s.o)
	return d.TagsCode
}

// matchTags asks the filter about the tags of a record whose entry does not tell them. An inner batch without tags of its
// own counts as matching when one of its messages does: the client leaves out the others. Java's broker passes over such a
// batch.
func (g *getter) matchTags(filter MessageFilter, b []byte) bool {
	rec, err := codec.ParseRecord(b, false)
	if err != nil || rec.IsBlank() {
		return filter.MatchQueueEntry(0)
	}
	var d record.Dispatch
	d.Fill(&rec, rec.PhyOffset, g.s.o)
	if d.TagsCode != 0 || !rec.IsInnerBatch() {
		return filter.MatchQueueEntry(d.TagsCode)
	}
	match := false
	// A body that is no batch is left to the consumer, who can tell.
	err = codec.EachBatchEntry(rec.Body, func(_ int, e codec.BatchEntry) error {
		tagsCode := int64(0)
		if tags := record.Property(e.Properties, record.TagsPattern); len(tags) > 0 {
			tagsCode = codec.TagsCode(tags)
		}
		match = match || filter.MatchQueueEntry(tagsCode)
		return nil
	})
	return match || err != nil
}
