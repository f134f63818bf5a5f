package record

import (
	"bytes"
	"slices"
	"strconv"

	"skylark/codec"
)

var InnerBasePattern = []byte(codec.PropInnerBase + "\x01")

// DropProperty removes a property that is hardly ever there.
func DropProperty(props, pattern []byte, name string) []byte {
	if !bytes.Contains(props, pattern) {
		return props
	}
	return codec.RemoveProperty(nil, props, name)
}

var InnerNumPattern = []byte(codec.PropInnerNum + "\x01")

// InnerCount is how many messages a record stands for (Java CommitLog.setBatchSizeIfNeeded): its INNER_NUM, which only
// inner batches have, else 1.
func InnerCount(properties []byte) int16 {
	value := Property(properties, InnerNumPattern)
	if value == nil {
		return 1
	}
	n, err := strconv.ParseInt(string(value), 10, 16)
	if err != nil || n < 1 {
		return 1
	}
	return int16(n)
}

// A property's name with its separator: what Property looks for.
var (
	TagsPattern    = []byte(codec.PropTags + "\x01")
	KeysPattern    = []byte(codec.PropKeys + "\x01")
	UniqKeyPattern = []byte(codec.PropUniqKey + "\x01")
	delayPattern   = []byte(codec.PropDelayTimeLevel + "\x01")
)

// Property is codec.LookupProperty by substring search: 30 ns where walking the properties takes 300. nil when the
// property is missing or empty.
func Property(props, pattern []byte) (value []byte) {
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

// EachKey ranges over the keys of a KEYS property.
func EachKey(keys []byte) func(yield func(key []byte) bool) {
	return func(yield func(key []byte) bool) {
		for len(keys) > 0 {
			key := keys
			if at := slices.Index(keys, codec.KeySeparator[0]); at >= 0 {
				key, keys = keys[:at], keys[at+1:]
			} else {
				keys = nil
			}
			if len(key) > 0 && !yield(key) {
				return
			}
		}
	}
}
