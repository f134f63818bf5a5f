package rpc

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/protocol"
)

func requestOf(code int, language codec.LanguageCode, version int) *codec.Command {
	c := request(code, 42)
	c.Language, c.Version = language, version
	return c
}

// refuse answers req with a code and the remark "7", at once and deferred, and checks what was sent each time.
func refuse(t *testing.T, req *codec.Command, code int, check func(sent []*codec.Command)) {
	t.Helper()
	for _, p := range []ProcessorFunc{
		func(r *Request) { r.ReplyError(code, "7") },
		func(r *Request) { d := r.Defer(); require.NoError(t, d.Reply(d.Response(code, "7"))) },
	} {
		s, c := newServer(), newConn()
		s.Register(Route{Code: req.Code, Processor: p, Pool: s.NewPool(PoolOptions{})})
		turn(t, s, c, req)
		s.Close()
		sent, _ := c.take()
		check(sent)
	}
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
		refuse(t, req, code, func(sent []*codec.Command) {
			require.Equal(t, []int32{42}, opaques(sent))
			if disguised {
				requireUnknownOffset(t, sent[0], "7")
			} else {
				require.Equal(t, code, sent[0].Code)
				require.Empty(t, sent[0].Fields)
			}
		})
	}
	const query = codec.ReqQueryConsumerOffset
	java4 := requestOf(query, codec.LanguageJava, codec.Version498)
	f(java4, codec.RespSystemError, true)
	f(java4, codec.RespSystemBusy, true)
	f(java4, codec.RespServiceNotAvailable, true)
	f(java4, codec.RespNotLeaderForQueue, true)
	f(java4, codec.RespNoPermission, true)
	f(requestOf(query, codec.LanguageJava, codec.Version349), codec.RespSystemBusy, true)

	f(java4, codec.RespSuccess, false)
	f(java4, codec.RespQueryNotFound, false)
	f(java4, codec.RespInvalidParameter, false)
	f(java4, codec.RespVersionNotSupported, false)
	f(requestOf(query, codec.LanguageJava, codec.Version500), codec.RespSystemBusy, false)
	f(requestOf(query, codec.LanguageGo, goClientVersion), codec.RespSystemBusy, false)
	f(requestOf(codec.ReqGetMaxOffset, codec.LanguageJava, codec.Version498), codec.RespSystemBusy, false)
}

func TestRefusedSendBack(t *testing.T) {
	f := func(req *codec.Command, code, answers int) {
		t.Helper()
		refuse(t, req, code, func(sent []*codec.Command) { require.Len(t, sent, answers) })
	}
	const sendBack = codec.ReqConsumerSendMsgBack
	goClient := requestOf(sendBack, codec.LanguageGo, goClientVersion)
	f(goClient, codec.RespSystemError, 0)
	f(goClient, codec.RespSystemBusy, 0)
	f(goClient, codec.RespNoPermission, 0)

	f(goClient, codec.RespSuccess, 1)
	f(requestOf(sendBack, codec.LanguageJava, goClientVersion), codec.RespSystemError, 1)
	f(requestOf(sendBack, codec.LanguageGo, codec.Version498), codec.RespSystemError, 1)
	f(codec.NewRequest(sendBack), codec.RespSystemError, 1)
	f(requestOf(codec.ReqSendMessage, codec.LanguageGo, goClientVersion), codec.RespSystemError, 1)
}

func TestQuirksInAFullPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p, g := gated(t, PoolOptions{Workers: 1, Capacity: 1})
		defer s.Close()
		defer close(g.leave)
		s.Register(Route{Code: codec.ReqQueryConsumerOffset, Processor: g, Pool: p})
		s.Register(Route{Code: codec.ReqConsumerSendMsgBack, Processor: g, Pool: p})
		c := newConn()
		turn(t, s, c, request(codePool, 1))
		<-g.enter
		turn(t, s, c, request(codePool, 2), requestOf(codec.ReqQueryConsumerOffset, codec.LanguageJava, codec.Version498),
			requestOf(codec.ReqConsumerSendMsgBack, codec.LanguageGo, goClientVersion), request(codePool, 3))
		sent, _ := c.take()
		require.Equal(t, []int32{42, 3}, opaques(sent))
		requireUnknownOffset(t, sent[0], overloadRemark)
	})
}

func TestSendBackOfAMessageThatIsGone(t *testing.T) {
	req := requestOf(codec.ReqConsumerSendMsgBack, codec.LanguageGo, goClientVersion)
	gone := codec.NewResponse(req, codec.RespSystemError, "look message by offset failed, 7")
	require.Same(t, gone, quirkOf(req).adapt(gone), "RocketMQ sends only the text")
	gone.Set(protocol.CauseField, string(protocol.Unreadable))
	require.Nil(t, quirkOf(req).adapt(gone))
	gone.Remark = "in other words"
	gone.Set(protocol.CauseField, string(protocol.Expired))
	require.Same(t, gone, quirkOf(req).adapt(gone))
}
