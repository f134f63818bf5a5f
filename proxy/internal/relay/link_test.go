package relay

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/wording"
)

// unconnectedLink queues its requests, and gets its responses from the test.
func unconnectedLink() *link {
	return &link{lane: &lane{session: &session{server: &Server{maxFrameBytes: codec.MaxFrameBytes}}, broker: "a"},
		signer: new(access.Service).NewSigner(false), calls: map[int32]call{}, abandoned: map[int32]bool{}, spare: math.MinInt32}
}

// ask returns the frame of the broker's response, which has the remark. The call's result goes to results.
func (k *link) ask(t *testing.T, remark string, results chan<- string) []byte {
	req := codec.NewRequest(codec.ReqSendMessage)
	require.NoError(t, k.add(req, &call{deadline: uptime() + time.Minute, done: func(resp *codec.Command, err error) {
		if err != nil {
			results <- err.Error()
		} else {
			results <- remark + " got " + resp.Remark
		}
	}}))
	f, _, _, err := codec.SplitFrame(k.unsent.b, codec.MaxFrameBytes)
	require.NoError(t, err)
	require.NoError(t, req.Decode(f))
	k.unsent = nil
	return codec.NewResponse(req, codec.RespSuccess, remark).AppendTo(nil)
}

func TestRequestForPhrasesIsPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, req := unconnectedLink(), &codec.Command{Flag: wording.Flag | codec.FlagRelayedOneway}
		require.NoError(t, k.add(req, &call{deadline: uptime() + time.Minute}))
		f, _, _, err := codec.SplitFrame(k.unsent.b, codec.MaxFrameBytes)
		require.NoError(t, err)
		require.NoError(t, req.Decode(f))
		require.Equal(t, wording.Flag, req.Flag)
	})
}

func TestLateResponseConfirmsNoOtherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, results := unconnectedLink(), make(chan string, 2)
		late := k.ask(t, "first", results)
		require.Contains(t, <-results, "did not answer in time")
		require.NoError(t, k.receive(append(late, k.ask(t, "second", results)...)))
		require.Equal(t, "second got second", <-results)
		require.Empty(t, k.abandoned)
	})
}

func TestResponsesMayBeCutAnywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, results := unconnectedLink(), make(chan string, 3)
		for size := 1; size < 500; size++ {
			for piece := range slices.Chunk(slices.Concat(k.ask(t, "a", results), k.ask(t, "b", results)), size) {
				require.NoError(t, k.receive(piece))
				clear(piece)
			}
			require.Equal(t, "a got a, b got b", <-results+", "+<-results)
			require.Nil(t, k.in.partial)
		}
	})
}
