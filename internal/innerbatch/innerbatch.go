// Package innerbatch takes apart the records that hold several messages.
package innerbatch

import (
	"fmt"
	"iter"
	"slices"

	"skylark/codec"
)

// Unpack yields the messages of an inner batch, from a queue offset on, as records of their own. They alias the batch, and
// share its log offset. A malformed entry ends the sequence.
func Unpack(batch *codec.Record, from codec.QueueOffset) iter.Seq[codec.Record] {
	return func(yield func(codec.Record) bool) {
		rec := *batch
		rec.SysFlag &^= codec.SysFlagInnerBatch | codec.SysFlagNeedUnwrap
		for rest := batch.Body; len(rest) > 0; rec.QueueOffset++ {
			e, next, err := codec.NextBatchEntry(rest)
			if err != nil {
				return
			}
			if rest = next; rec.QueueOffset < from {
				continue
			}
			rec.Flag, rec.Body, rec.Properties = e.Flag, e.Body, entryProperties(batch, e.Properties, rec.QueueOffset)
			if !yield(rec) {
				return
			}
		}
	}
}

// Entry returns the message of an inner batch that has a queue offset.
func Entry(batch *codec.Record, at codec.QueueOffset) (codec.Record, bool) {
	for rec := range Unpack(batch, at) {
		return rec, rec.QueueOffset == at
	}
	return codec.Record{}, false
}

// Named returns the messages of a record that a client knows by an id, or nil if there are none. The id of an inner batch
// stands for all of them.
func Named(rec *codec.Record, id string) iter.Seq[codec.Record] {
	hasKey := func(r *codec.Record) bool {
		key, ok := r.Property(codec.PropUniqKey)
		return ok && string(key) == id
	}
	whole := hasKey(rec) || id == string(codec.AppendOffsetMsgID(nil, rec.StoreHost, rec.PhyOffset))
	messages := slices.Values([]codec.Record{*rec})
	if rec.IsInnerBatch() {
		messages = Unpack(rec, rec.QueueOffset)
	}
	named := func(yield func(codec.Record) bool) {
		messages(func(m codec.Record) bool { return !whole && !hasKey(&m) || yield(m) })
	}
	for range named {
		return named
	}
	return nil
}

// entryProperties adds what an entry lacks of its batch's properties, if there is room. Filters look at both.
func entryProperties(batch *codec.Record, own []byte, at codec.QueueOffset) []byte {
	props := codec.RemoveProperty(nil, own, codec.PropPopCK)
	for name, value := range codec.EachProperty(batch.Properties) {
		if _, ok := codec.LookupProperty(own, string(name)); ok {
			continue
		}
		switch string(name) {
		case codec.PropInnerNum, codec.PropInnerBase, codec.PropCRC32, codec.PropKeys:
		case codec.PropUniqKey:
			props = codec.AppendProperty(props, codec.PropUniqKey, fmt.Appendf(nil, "%s%04X", value, int64(at-batch.QueueOffset)))
		default:
			props = codec.AppendProperty(props, string(name), value)
		}
	}
	if len(props) > codec.MaxPropertiesBytes {
		return own
	}
	return props
}
