package archive

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store/internal/base"
)

// The parsers take any bytes, and a name that parses is the name of what it gives.
func FuzzSegment(f *testing.F) {
	var b builder
	k := base.QueueKey{Topic: "T"}
	b.reset(k, 0)
	raw, err := codec.AppendRecord(nil, &codec.Message{Topic: "T", Body: []byte("body")})
	require.NoError(f, err)
	b.add(Record{raw, 0, 1}, 0)
	seed, object := b.finish(7)
	require.NotNil(f, parseName(seed.name()))
	f.Add(seed.name(), object)
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		if s := parseName(name); s != nil {
			require.Equal(t, name, s.name())
			s.parseIndex(data)
		}
		for r := range records(data, k, false) {
			require.Equal(t, r.parsed().StoreTimestamp, r.StoreTime())
		}
	})
}

func TestHighestGenerationAnswers(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		c := catalog{deletedBefore: func(string) int64 { return 0 }}
		c.replace(nil)
		var want [30]*segment
		for _, generation := range rnd.Perm(8) {
			s := &segment{first: rnd.Int64N(20), generation: int64(generation), endPhy: 1}
			s.next = s.first + 1 + rnd.Int64N(10)
			c.add(s)
			for i := s.first; i < s.next; i++ {
				if want[i] == nil || want[i].generation < s.generation {
					want[i] = s
				}
			}
			c.take(s.QueueKey, func(_ *segment, visible bool) bool { return !visible })
		}
		var got [30]*segment
		for _, sp := range c.spans(base.QueueKey{}, 30) {
			for i := sp.From; i < sp.To; i++ {
				require.Nil(t, got[i])
				got[i] = sp.segment
			}
		}
		require.Equal(t, want, got)
	}
}
