package state

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func sample(keys int) *batch {
	b := &batch{Topics: {"": []byte("version"), "gone": nil, "empty": {}}, Offsets: {}}
	for i := range keys {
		b[Offsets][fmt.Sprintf("topic@group-%d@0", i)] = []byte{byte(i)}
	}
	return b
}

func TestBatchRoundTrip(t *testing.T) {
	for _, keys := range []int{1, 1000} { // plain and compressed
		got, err := decodeBatch(sample(keys).encode())
		require.NoError(t, err)
		require.Equal(t, sample(keys), got)
	}
}

func TestBatchBytes(t *testing.T) {
	b := &batch{Offsets: {"T@g@0": {7}, "T@g@1": nil}}
	stored := []byte("\x00\x09\x02" + "\x00\x05T@g@0\x02\x07" + "\x04\x011\x00")
	require.Equal(t, stored, b.encode())
	got, err := decodeBatch(append(stored, "\xc8\x01\x00\x01k\x02v"...))
	require.NoError(t, err)
	require.Equal(t, b, got, "the table of a later version is skipped")
}

func TestBatchCountsOnlyWhenWhole(t *testing.T) {
	var a assembler
	add := func(flags byte, data []byte) *batch {
		b, _, err := a.add(append([]byte{formatVersion, flags}, data...))
		require.NoError(t, err)
		return b
	}
	data := sample(3).encode()
	require.Nil(t, add(lastPart, data[5:]), "the end of a batch that began before the log")
	require.Nil(t, add(firstPart, sample(7).encode()[:9]), "its master dies")
	require.Nil(t, add(firstPart, data[:5]))
	require.Nil(t, add(0, data[5:9]))
	require.Equal(t, sample(3), add(lastPart, data[9:]))

	_, _, err := a.add([]byte{formatVersion + 1, firstPart | lastPart, plain})
	require.ErrorContains(t, err, "not in format 1")
}

// No input panics, and what is accepted encodes to something that decodes to the same entries.
func FuzzBatch(f *testing.F) {
	f.Add(sample(2).encode())
	f.Add(sample(200).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > 4 && data[0] == compressed && data[3] >= 0x80 {
			data[3] &= 0x7f // it may claim a gigabyte
		}
		b, err := decodeBatch(data)
		if err != nil {
			return
		}
		again, err := decodeBatch(b.encode())
		require.NoError(t, err)
		for id := range b {
			require.Len(t, again[id], len(b[id]))
			for key, v := range b[id] {
				require.Equal(t, v, again[id][key])
			}
		}
	})
}
