package rpc

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

const goClientVersion = 317

func sendBack(language codec.LanguageCode, version int) *codec.Command {
	c := codec.NewRequest(codec.ReqConsumerSendMsgBack)
	c.Language, c.Version = language, version
	return c
}

func TestRefusedSendBack(t *testing.T) {
	f := func(req *codec.Command, code, answers int) {
		t.Helper()
		for _, refuse := range []ProcessorFunc{
			func(r *Request) { r.ReplyError(code, "") },
			func(r *Request) { d := r.Defer(); require.NoError(t, d.Reply(d.Response(code, ""))) },
		} {
			s, c := newServer(), newConn()
			s.Register(Route{Code: req.Code, Processor: refuse, Pool: s.NewPool(PoolOptions{})})
			turn(t, s, c, req)
			s.Close()
			sent, _ := c.take()
			require.Len(t, sent, answers)
		}
	}
	goClient := sendBack(codec.LanguageGo, goClientVersion)
	f(goClient, codec.RespSystemError, 0)
	f(goClient, codec.RespSystemBusy, 0)
	f(goClient, codec.RespNoPermission, 0)

	f(goClient, codec.RespSuccess, 1)
	f(sendBack(codec.LanguageJava, goClientVersion), codec.RespSystemError, 1)
	f(codec.NewRequest(codec.ReqConsumerSendMsgBack), codec.RespSystemError, 1)
	goClient.Code = codec.ReqSendMessage
	f(goClient, codec.RespSystemError, 1)
}

func TestSendBackInAFullPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p, g := gated(t, PoolOptions{Workers: 1, Capacity: 1})
		defer s.Close()
		defer close(g.leave)
		s.Register(Route{Code: codec.ReqConsumerSendMsgBack, Processor: g, Pool: p})
		c := newConn()
		turn(t, s, c, request(codePool, 1))
		<-g.enter
		turn(t, s, c, request(codePool, 2), sendBack(codec.LanguageGo, goClientVersion), request(codePool, 3))
		sent, _ := c.take()
		require.Equal(t, []int32{3}, opaques(sent))
	})
}
