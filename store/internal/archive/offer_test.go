package archive

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store/internal/base"
)

// Whatever another replica sends, its listing is in order, and what is cut from an object is a valid segment.
func FuzzOffers(f *testing.F) {
	var b builder
	b.reset(base.QueueKey{Topic: "T"}, 0)
	raw, err := codec.AppendRecord(nil, &codec.Message{Topic: "T", Body: []byte("body")})
	require.NoError(f, err)
	for i := range int64(3) {
		b.add(Record{raw, i, i + 1}, 0)
	}
	seed, object := b.finish(7)
	page, err := json.Marshal([]Offer{{seed.name(), 0, 1, 0, false, false}, {seed.name(), 1, 3, 7, true, true}})
	require.NoError(f, err)
	f.Add(page, object)
	f.Add(page, append([]byte{1}, object[1:]...))
	f.Fuzz(func(t *testing.T, page, object []byte) {
		var offers []Offer
		var l Listing
		if json.Unmarshal(page, &offers) != nil || l.Add(offers) != nil {
			return
		}
		for _, spans := range l.queues {
			for i, sp := range spans {
				require.True(t, 0 <= sp.From && sp.From < sp.To && (i == 0 || spans[i-1].To <= sp.From))
				if intact := sp.intact(object); intact || sp.size() == int64(len(object)) {
					checkCut(t, sp, sp.cut(object, sp.Range, intact))
				}
			}
		}
	})
}

func checkCut(t *testing.T, offered span, b *builder) {
	s, object := b.finish(1)
	require.True(t, s.intact(object))
	require.NotNil(t, parseName(s.name()), "a restart would not find %s", s.name())
	next := offered.From
	for r := range records(object[:s.dataBytes], s.QueueKey, false) {
		require.True(t, next <= r.Offset && r.Offset < r.Next && r.Next <= offered.To)
		next = r.Next
	}
}
