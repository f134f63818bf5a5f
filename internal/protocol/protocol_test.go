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

func TestCauseComesFromTheRemarkOnlyWithoutItsField(t *testing.T) {
	const expired = "look message by offset failed, 7"
	remarks := map[string]Cause{expired: Expired, expired + " (corrupt)": "", expired + ":EIO": "", "": "",
		"look message by offset failed, ": "", "the transaction is not open: it has already ended": InvalidTransaction,
		"Find prepared transaction message failed": InvalidTransaction, "The producer group wrong": InvalidTransaction,
		"The transaction state table offset wrong": InvalidTransaction, "The commit log offset wrong": InvalidTransaction}
	for remark, want := range remarks {
		resp := &codec.Command{Code: codec.RespSystemError, Remark: remark}
		require.Equal(t, want, CauseOf(resp), remark)
		resp.Set(CauseField, "ofALaterRelease")
		require.EqualValues(t, "ofALaterRelease", CauseOf(resp), remark)
	}
	require.Empty(t, CauseOf(&codec.Command{Code: codec.RespNoPermission, Remark: "The producer group wrong"}))
}
