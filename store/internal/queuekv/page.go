package queuekv

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

const (
	pageEntries = 256
	// keySuffixBytes follow the topic in a key.
	keySuffixBytes = 1 + 4 + 8
)

func pageBytes(p queue.Part) int64 { return pageEntries * p.ItemBytes() }

// appendTopicKey appends a bound of a topic's keys: the lower with end 0, the upper with end 1.
func appendTopicKey(b []byte, p queue.Part, topic string, end byte) []byte {
	return append(append(append(b, byte(p)), topic...), end)
}

func appendKey(b []byte, s queue.Stream, pos int64) []byte {
	b = binary.BigEndian.AppendUint32(appendTopicKey(b, s.Part, s.Topic, 0), uint32(s.QueueID))
	return binary.BigEndian.AppendUint64(b, uint64(pos))
}

func keyOf(s queue.Stream, pos int64) []byte {
	return appendKey(make([]byte, 0, 1+len(s.Topic)+keySuffixBytes), s, pos)
}

func parseKey(key []byte) (k base.QueueKey, pos int64, err error) {
	end := len(key) - keySuffixBytes
	if end < 1 || key[end] != 0 || int8(key[end+5]) < 0 {
		return k, 0, fmt.Errorf("%w: key %q", pebble.ErrCorruption, key)
	}
	k = base.QueueKey{Topic: string(key[1:end]), QueueID: int32(binary.BigEndian.Uint32(key[end+1:]))}
	return k, int64(binary.BigEndian.Uint64(key[end+5:])), nil
}

// compareStreams is the order of their keys.
func compareStreams(a, b queue.Stream) int {
	return cmp.Or(cmp.Compare(a.Part, b.Part), strings.Compare(a.Topic, b.Topic),
		cmp.Compare(uint32(a.QueueID), uint32(b.QueueID)))
}

func appendPatch(value []byte, at int64, data []byte) []byte {
	return append(binary.AppendUvarint(binary.AppendUvarint(value, uint64(at)), uint64(len(data))), data...)
}

// applyPatches copies what a value says of the bytes from a position of its page on to dst.
func applyPatches(dst []byte, from int64, value []byte) error {
	for len(value) > 0 {
		at, i := binary.Uvarint(value)
		n, j := binary.Uvarint(value[max(i, 0):])
		if i <= 0 || j <= 0 || at > math.MaxInt32 || n > uint64(len(value)-i-j) {
			return fmt.Errorf("%w: a page has a bad patch", pebble.ErrCorruption)
		}
		data, shift := value[i+j:][:n], int64(at)-from
		copy(dst[min(max(shift, 0), int64(len(dst))):], data[min(max(-shift, 0), int64(n)):])
		value = value[i+j+int(n):]
	}
	return nil
}
