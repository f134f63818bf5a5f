package record

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"

	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/store/internal/base"
)

// Dispatch is what ConsumeQueues, index and consumers need to know of a record (Java DispatchRequest). The slices
// alias the CommitLog.
type Dispatch struct {
	Topic          []byte
	QueueID        int32
	QueueOffset    codec.QueueOffset
	PhyOffset      codec.PhyOffset
	Size           int
	TagsCode       int64
	StoreTimestamp int64
	SysFlag        int32
	Properties     []byte
	// UniqKey and Keys are those properties, after Scan or SetTagsCode.
	UniqKey, Keys []byte
	// Lost tells that it is a tombstone which keeps the place of a message in its queue.
	Lost bool
	// Copied tells that StoreTimestamp is another broker's. Filled is the number of offsets that it takes as a filler.
	Copied bool
	Filled int16
	mark   recmark.Mark // of a copy, else 0
}

// KeepsOffset tells that it is a filler, or a copy whose mark agrees that q was its queue offset at the source.
func (d *Dispatch) KeepsOffset(q int64) bool {
	at, _ := d.mark.Source(0)
	return d.Copied && (d.Filled > 0 || int64(at) == q)
}

// Consumable tells that consumers see the record: half messages and rollbacks stay out of the ConsumeQueues.
func (d *Dispatch) Consumable() bool {
	state := d.SysFlag & codec.SysFlagTransactionMask
	return state == codec.SysFlagTransactionNone || state == codec.SysFlagTransactionCommit || d.Lost
}

// Indexed tells that its keys go into the index; half messages do.
func (d *Dispatch) Indexed() bool {
	return d.SysFlag&codec.SysFlagTransactionMask != codec.SysFlagTransactionRollback
}

// Read is fill of a plain record at the start of b, without parsing what nobody behind the log asks for: a third of the
// time. false: it is another kind of record, or none; nothing is known of it then.
func (d *Dispatch) Read(b []byte, p codec.PhyOffset) bool {
	topicAt, propertiesAt, size, ok := Plain(b)
	be := binary.BigEndian
	if !ok || be.Uint32(b[FlagAt:]) == TombstoneFlag {
		return false
	}
	*d = Dispatch{} // filled in place: the copy of a literal stalls the CPU
	d.Topic, d.Properties = b[topicAt:propertiesAt-2:propertiesAt-2], b[propertiesAt:size:size]
	d.QueueID, d.QueueOffset = int32(be.Uint32(b[QueueIDAt:])), codec.QueueOffset(be.Uint64(b[QueueOffsetAt:]))
	d.StoreTimestamp, d.SysFlag = int64(be.Uint64(b[recordStoreTimestampAt:])), int32(be.Uint32(b[SysFlagAt:]))
	if d.PhyOffset, d.Size, d.Copied = p, size, int8(b[markAt]) < 0; d.Copied {
		d.mark = recmark.Mark(be.Uint64(b[markAt:]))
	}
	return true
}

// IsLoss tells that it is a tombstone other than a filler, also one whose place is unknown.
func (d *Dispatch) IsLoss() bool { return d.Lost && !d.Copied || string(d.Topic) == unknownTopic }

// Fill takes what it needs out of rec, whose bytes start at phyOffset p.
func (d *Dispatch) Fill(rec *codec.Record, p codec.PhyOffset, o *base.Settings) {
	d.From(rec, p)
	d.SetTagsCode(o)
}

func (d *Dispatch) From(rec *codec.Record, p codec.PhyOffset) {
	*d = Dispatch{
		Topic:          rec.Topic,
		QueueID:        rec.QueueID,
		QueueOffset:    rec.QueueOffset,
		PhyOffset:      p,
		Size:           rec.TotalSize,
		StoreTimestamp: rec.StoreTimestamp,
		SysFlag:        rec.SysFlag,
		Properties:     rec.Properties,
		Lost:           IsTombstone(rec) && string(rec.Topic) != unknownTopic,
		Copied:         recmark.Of(rec).IsCopy(),
		Filled:         Filled(rec),
		mark:           min(recmark.Of(rec), 0),
	}
}

// UnknownTagsCode is that of an entry which was made from a tombstone. No tag has it, and no filter may pass over it, since
// the message may come back from a replica.
const UnknownTagsCode = math.MaxInt64

// SetTagsCode computes what the ConsumeQueue entry says of the tags.
func (d *Dispatch) SetTagsCode(o *base.Settings) {
	tags := d.Scan()
	if !d.Consumable() {
		return
	}
	if string(d.Topic) == codec.ScheduleTopic {
		// A level that is not positive or no number leaves the tag's hash, as in Java.
		if level, err := strconv.Atoi(string(Property(d.Properties, delayPattern))); err == nil && level > 0 {
			d.TagsCode = o.DelayTagsCode(level, d.StoreTimestamp)
			return
		}
	} else if d.IsLoss() {
		d.TagsCode = UnknownTagsCode
	}
	if len(tags) > 0 {
		d.TagsCode = codec.TagsCode(tags)
	}
}

// Scan finds the properties that queues and index need in one pass, and returns the tags.
func (d *Dispatch) Scan() (tags []byte) {
	const tagsName, keysName, uniqName = codec.PropTags + "\x01", codec.PropKeys + "\x01", codec.PropUniqKey + "\x01"
	for rest := d.Properties; len(rest) > 0; {
		entry := rest
		if end := bytes.IndexByte(rest, codec.PropValueSeparator); end >= 0 {
			entry, rest = rest[:end], rest[end+1:]
		} else {
			rest = nil
		}
		switch {
		case len(entry) <= len(tagsName):
		case string(entry[:len(tagsName)]) == tagsName:
			tags = entry[len(tagsName):]
		case string(entry[:len(keysName)]) == keysName:
			d.Keys = entry[len(keysName):]
		case len(entry) > len(uniqName) && string(entry[:len(uniqName)]) == uniqName:
			d.UniqKey = entry[len(uniqName):]
		}
	}
	return tags
}
