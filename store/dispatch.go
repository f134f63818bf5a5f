package store

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"skylark/codec"
)

// dispatchRecord is what ConsumeQueues, index and consumers need to know of a record (Java DispatchRequest). The slices
// alias the CommitLog.
type dispatchRecord struct {
	topic          []byte
	queueID        int32
	queueOffset    QueueOffset
	phyOffset      PhyOffset
	size           int
	tagsCode       int64
	storeTimestamp int64
	sysFlag        int32
	properties     []byte
	// lost tells that it is a tombstone which keeps the place of a message in its queue.
	lost bool
}

// consumable tells that consumers see the record: half messages and rollbacks stay out of the ConsumeQueues.
func (d *dispatchRecord) consumable() bool {
	state := d.sysFlag & codec.SysFlagTransactionMask
	return state == codec.SysFlagTransactionNone || state == codec.SysFlagTransactionCommit || d.lost
}

// indexed tells that its keys go into the index; half messages do.
func (d *dispatchRecord) indexed() bool {
	return d.sysFlag&codec.SysFlagTransactionMask != codec.SysFlagTransactionRollback
}

// read is fill of a plain record at the start of b, without parsing what nobody behind the log asks for: a third of the
// time. false: it is another kind of record, or none; nothing is known of it then.
func (d *dispatchRecord) read(b []byte, p PhyOffset) bool {
	topicAt, propertiesAt, size, ok := plainRecord(b)
	be := binary.BigEndian
	if !ok || be.Uint32(b[recordFlagAt:]) == tombstoneFlag {
		return false
	}
	*d = dispatchRecord{
		topic:          b[topicAt : propertiesAt-2 : propertiesAt-2],
		queueID:        int32(be.Uint32(b[recordQueueIDAt:])),
		queueOffset:    QueueOffset(be.Uint64(b[recordQueueOffsetAt:])),
		phyOffset:      p,
		size:           size,
		storeTimestamp: int64(be.Uint64(b[recordStoreTimestampAt:])),
		sysFlag:        int32(be.Uint32(b[recordSysFlagAt:])),
		properties:     b[propertiesAt:size:size],
	}
	return true
}

// plainRecord finds topic, properties and end of a plain record at the start of b. false: it is another kind of record, or
// none.
func plainRecord(b []byte) (topicAt, propertiesAt, size int, ok bool) {
	be := binary.BigEndian
	if len(b) < codec.MinRecordBytes {
		return 0, 0, 0, false
	}
	size, magic := codec.RecordSize(b)
	if magic != codec.MagicV1 || size < codec.MinRecordBytes || size > len(b) {
		return 0, 0, 0, false
	}
	const v6 = codec.SysFlagBornHostV6 | codec.SysFlagStoreHostV6
	if int32(be.Uint32(b[recordSysFlagAt:]))&v6 != 0 {
		return 0, 0, 0, false
	}
	body := int(int32(be.Uint32(b[recordBodyAt:])))
	topicAt = recordBodyAt + 4 + body + 1
	if body < 0 || topicAt > size {
		return 0, 0, 0, false
	}
	topic := int(int8(b[topicAt-1]))
	propertiesAt = topicAt + topic + 2
	if topic < 0 || propertiesAt > size || propertiesAt+int(int16(be.Uint16(b[propertiesAt-2:]))) != size {
		return 0, 0, 0, false
	}
	return topicAt, propertiesAt, size, true
}

// fill takes what it needs out of rec, whose bytes start at phyOffset p.
func (d *dispatchRecord) fill(rec *codec.Record, p PhyOffset, o *settings) {
	d.from(rec, p)
	d.setTagsCode(o)
}

func (d *dispatchRecord) from(rec *codec.Record, p PhyOffset) {
	*d = dispatchRecord{
		topic:          rec.Topic,
		queueID:        rec.QueueID,
		queueOffset:    rec.QueueOffset,
		phyOffset:      p,
		size:           rec.TotalSize,
		storeTimestamp: rec.StoreTimestamp,
		sysFlag:        rec.SysFlag,
		properties:     rec.Properties,
		lost:           isTombstone(rec) && string(rec.Topic) != unknownTopic,
	}
}

// setTagsCode computes what the ConsumeQueue entry says of the tags.
func (d *dispatchRecord) setTagsCode(o *settings) {
	if !d.consumable() {
		return
	}
	if string(d.topic) == codec.ScheduleTopic {
		// A level that is not positive or no number leaves the tag's hash, as in Java.
		if level, err := strconv.Atoi(string(propertyValue(d.properties, delayPattern))); err == nil && level > 0 {
			d.tagsCode = o.DelayTagsCode(level, d.storeTimestamp)
			return
		}
	}
	if tags := propertyValue(d.properties, tagsPattern); len(tags) > 0 {
		d.tagsCode = codec.TagsCode(tags)
	}
}

// A property's name with its separator: what propertyValue looks for.
var (
	tagsPattern    = []byte(codec.PropTags + "\x01")
	keysPattern    = []byte(codec.PropKeys + "\x01")
	uniqKeyPattern = []byte(codec.PropUniqKey + "\x01")
	delayPattern   = []byte(codec.PropDelayTimeLevel + "\x01")
)

// propertyValue is codec.LookupProperty by substring search: 30 ns where walking the properties takes 300. nil when the
// property is missing or empty.
func propertyValue(props, pattern []byte) (value []byte) {
	for at := 0; ; {
		i := bytes.Index(props[at:], pattern)
		if i < 0 {
			return value
		}
		start := at + i
		at = start + len(pattern)
		if start > 0 && props[start-1] != codec.PropValueSeparator {
			continue // the end of a longer name, or part of a value
		}
		entry := props[at:]
		if end := bytes.IndexByte(entry, codec.PropValueSeparator); end >= 0 {
			entry = entry[:end]
		}
		if len(entry) > 0 {
			value = entry
		}
	}
}
