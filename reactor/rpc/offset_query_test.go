package rpc

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func offsetQuery(language codec.LanguageCode, version int) *codec.Command {
	c := codec.NewRequest(codec.ReqQueryConsumerOffset)
	c.Language, c.Version = language, version
	return c
}

// requireUnknownOffset checks for what Java 4 takes for a failure, and not for a group without an offset.
func requireUnknownOffset(t *testing.T, resp *codec.Command, cause string) {
	t.Helper()
	require.Equal(t, codec.RespSuccess, resp.Code)
	require.Equal(t, cause, resp.Remark)
	require.Contains(t, resp.Get("offset"), cause)
	require.Error(t, codec.DecodeHeader(resp, new(codec.OffsetResponseHeader)))
}

func TestRefusedOffsetQuery(t *testing.T) {
	f := func(req *codec.Command, code int, disguised bool) {
		t.Helper()
		for _, refuse := range []ProcessorFunc{
			func(r *Request) { r.ReplyError(code, "7") },
			func(r *Request) { d := r.Defer(); require.NoError(t, d.Reply(d.Response(code, "7"))) },
		} {
			s, c := newServer(), newConn()
			s.Register(Route{Code: req.Code, Processor: refuse, Pool: s.NewPool(PoolOptions{})})
			req.Opaque = 42
			turn(t, s, c, req)
			s.Close()
			sent, _ := c.take()
			require.Equal(t, []int32{42}, opaques(sent))
			if disguised {
				requireUnknownOffset(t, sent[0], "7")
			} else {
				require.Equal(t, code, sent[0].Code)
				require.Empty(t, sent[0].Fields)
			}
		}
	}
	java4 := offsetQuery(codec.LanguageJava, codec.Version498)
	f(java4, codec.RespSystemError, true)
	f(java4, codec.RespSystemBusy, true)
	f(java4, codec.RespServiceNotAvailable, true)
	f(java4, codec.RespNotLeaderForQueue, true)
	f(offsetQuery(codec.LanguageJava, codec.Version349), codec.RespSystemBusy, true)

	f(java4, codec.RespSuccess, false)
	f(java4, codec.RespQueryNotFound, false)
	f(java4, codec.RespNoPermission, false)
	f(java4, codec.RespInvalidParameter, false)
	f(java4, codec.RespVersionNotSupported, false)
	f(offsetQuery(codec.LanguageJava, codec.Version500), codec.RespSystemBusy, false)
	f(offsetQuery(codec.LanguageGo, codec.Version349), codec.RespSystemBusy, false)
	java4.Code = codec.ReqGetMaxOffset
	f(java4, codec.RespSystemBusy, false)
}

func TestOffsetQueryInAFullPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p, g := gated(t, PoolOptions{Workers: 1, Capacity: 1})
		defer s.Close()
		defer close(g.leave)
		s.Register(Route{Code: codec.ReqQueryConsumerOffset, Processor: g, Pool: p})
		c := newConn()
		turn(t, s, c, request(codePool, 1))
		<-g.enter
		turn(t, s, c, request(codePool, 2), offsetQuery(codec.LanguageJava, codec.Version498))
		sent, _ := c.take()
		require.Len(t, sent, 1)
		requireUnknownOffset(t, sent[0], overloadRemark)
	})
}
