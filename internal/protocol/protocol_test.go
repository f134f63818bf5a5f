package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestLiteRequestsHaveTheTraitsOfPlainOnes(t *testing.T) {
	require.Equal(t, traits(codec.ReqPopMessage), traits(codec.ReqPopLiteMessage))
	require.Equal(t, traits(codec.ReqPullMessage), traits(codec.ReqLitePullMessage))
	require.True(t, Is(codec.ReqPopLiteMessage, LongPoll))
}
