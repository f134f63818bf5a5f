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

func TestOnlyExpiryIsDecodedAsExpiry(t *testing.T) {
	const java = "look message by offset failed, 7"
	require.Equal(t, java, SendBackRemark(7, ErrExpired))
	require.ErrorIs(t, SendBackCause(java), ErrExpired)
	for _, remark := range []string{SendBackRemark(7, codec.ErrCorrupt), java + ":EIO", "look message by offset failed, ", ""} {
		require.NotErrorIs(t, SendBackCause(remark), ErrExpired, remark)
	}
}
