package operations_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/inside"
	"skylark/broker/internal/produce"
	"skylark/codec"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

func deny(r *rpc.Request) bool {
	r.ReplyError(codec.RespNoPermission, "denied")
	return false
}

func TestEveryRequestPassesTheChain(t *testing.T) {
	admit := func(r *rpc.Request, row *reqtable.Row) bool { return row.Code != r.Cmd.Code || deny(r) }
	b := Start(t, Setup{Hooks: inside.Hooks{Interceptors: []reqtable.Interceptor{{Admit: admit}}}})
	require.ElementsMatch(t, b.Server.Codes(), b.RequestCodes())
	for _, row := range b.Remoting.Table().Rows() {
		name := codec.RequestCodeName(row.Code)
		require.Equal(t, "denied", b.Call(row.Code, nil, nil).Remark, name)
		if row.Resource != reqtable.Cluster && row.Action != reqtable.List {
			require.NotNil(t, row.Handler.Parse, "%s names a resource, so a check needs its arguments", name)
		}
	}
}

func TestChecksSeeTheArguments(t *testing.T) {
	check := func(r *rpc.Request, _ *reqtable.Row, args any) bool {
		var topic string
		switch a := args.(type) {
		case *produce.Request:
			topic = string(a.Header.Topic)
		case *consume.Pull:
			topic = string(a.Header.Topic)
		case *codec.AckMessageRequestHeader:
			topic = a.Topic
		}
		return topic != "Secret" || deny(r)
	}
	for _, conf := range []string{"", "sendOnLoop=false\npullOnLoop=false\n"} {
		b := Start(t, Setup{Conf: conf, Hooks: inside.Hooks{Interceptors: []reqtable.Interceptor{{Check: check}}}})
		b.CreateTopic("Secret", 1, 6)
		b.MustSend("T", 0, "", "first")
		data := []byte("m")
		NewLoop(t, b, SendRequest("T", 0, "", data), SendRequest("Secret", 0, "", data), SendRequest("T", 0, "", data)).Turn()
		b.WaitQueue("T", 0, 3)
		require.Empty(t, b.All("Secret", 0), "one send of a turn was denied")

		denied := func() {
			require.Equal(t, "denied", b.Send("Secret", 0, "", data).Remark)
			require.Equal(t, "denied", b.Do(PullRequest("g", "Secret", 0, 0, 0)).Remark)
			ack := codec.AckMessageRequestHeader{ConsumerGroup: "g", Topic: "Secret", ExtraInfo: "x"}
			require.Equal(t, "denied", b.Call(codec.ReqAckMessage, &ack, nil).Remark)
		}
		denied()
		gate := b.Cluster.Gate()
		gate.Hold()
		denied()
		require.Zero(t, gate.Stats().Held, "a denied request is not forwarded")
		held := b.Begin(SendRequest("T", 0, "", data))
		b.Eventually(func() bool { return gate.Stats().Held == 1 })
		gate.Release()
		require.Equal(t, codec.RespSuccess, Await(t, held).Code)
	}
}
