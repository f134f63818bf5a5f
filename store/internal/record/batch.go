package record

import "skylark/codec"

// identifying are the properties that a 5.x producer also gives to a batch. Java 5.3 lets those replace the messages' own,
// so a consumer that drops repeated ids, or a compaction by key, keeps only one message of the batch.
var identifying = [...]struct {
	name    string
	pattern []byte
}{{codec.PropUniqKey, UniqKeyPattern}, {codec.PropKeys, KeysPattern}, {codec.PropTags, TagsPattern}}

// propertySet has a bit for each of identifying.
type propertySet uint8

// in returns the members that props has.
func (set propertySet) in(props []byte) (present propertySet) {
	for i := range identifying {
		if set&(1<<i) != 0 && Property(props, identifying[i].pattern) != nil {
			present |= 1 << i
		}
	}
	return present
}

// BatchProperties are the properties that a batch adds to each of its messages.
type BatchProperties struct {
	all     []byte
	present propertySet
	// rest is all without the members of removed. The messages of a batch are mostly alike.
	rest    []byte
	removed propertySet
}

// NewBatchProperties takes the properties of a batch.
func NewBatchProperties(props []byte) BatchProperties {
	return BatchProperties{all: props, present: (^propertySet(0)).in(props), rest: props}
}

// For leaves out the id, keys and tag that a message has itself.
func (b *BatchProperties) For(own []byte) []byte {
	if set := b.present.in(own); set != b.removed {
		names := make([]string, 0, len(identifying))
		for i := range identifying {
			if set&(1<<i) != 0 {
				names = append(names, identifying[i].name)
			}
		}
		b.rest, b.removed = codec.RemoveProperty(make([]byte, 0, len(b.all)), b.all, names...), set
	}
	return b.rest
}
