package ballot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

// What is read from any field is read again after it was written.
func FuzzFields(f *testing.F) {
	f.Add("voteEnd", "7")
	f.Add(Voters, "1,2")
	f.Fuzz(func(t *testing.T, field, value string) {
		in, out := codec.NewRequest(0), codec.NewRequest(0)
		in.Set(field, value)
		vote, ids := ReadVote(in), IDs(in, Voters)
		vote.AddTo(out)
		SetIDs(out, Voters, ids)
		require.Equal(t, vote, ReadVote(out))
		require.Equal(t, ids, IDs(out, Voters))
	})
}
