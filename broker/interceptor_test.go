package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/consume"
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
	b := start(t, setup{hooks: hooks{interceptors: []reqtable.Interceptor{{Admit: admit}}}})
	require.ElementsMatch(t, b.server.Codes(), b.RequestCodes())
	for _, row := range b.remoting.Table().Rows() {
		name := codec.RequestCodeName(row.Code)
		require.Equal(t, "denied", b.call(row.Code, nil, nil).Remark, name)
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
		b := start(t, setup{conf: conf, hooks: hooks{interceptors: []reqtable.Interceptor{{Check: check}}}})
		b.createTopic("Secret", 1, 6)
		b.mustSend("T", 0, "", "first")
		data := []byte("m")
		newLoop(t, b, sendRequest("T", 0, "", data), sendRequest("Secret", 0, "", data), sendRequest("T", 0, "", data)).turn()
		b.waitQueue("T", 0, 3)
		require.Empty(t, b.all("Secret", 0), "one send of a turn was denied")

		denied := func() {
			require.Equal(t, "denied", b.send("Secret", 0, "", data).Remark)
			require.Equal(t, "denied", b.do(pullRequest("g", "Secret", 0, 0, 0)).Remark)
			ack := codec.AckMessageRequestHeader{ConsumerGroup: "g", Topic: "Secret", ExtraInfo: "x"}
			require.Equal(t, "denied", b.call(codec.ReqAckMessage, &ack, nil).Remark)
		}
		denied()
		gate := b.cluster.Gate()
		gate.Hold()
		denied()
		require.Zero(t, gate.Stats().Held, "a denied request is not forwarded")
		held := b.begin(sendRequest("T", 0, "", data))
		b.eventually(func() bool { return gate.Stats().Held == 1 })
		gate.Release()
		require.Equal(t, codec.RespSuccess, await(t, held).Code)
	}
}
