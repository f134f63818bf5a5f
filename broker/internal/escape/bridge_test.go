package escape

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
)

// Only b can take messages: a is this broker, c is read-only, and d has no master.
const route = `{"queueDatas":[
	{"brokerName":"a","perm":6,"writeQueueNums":1},{"brokerName":"b","perm":6,"writeQueueNums":1},
	{"brokerName":"c","perm":4,"writeQueueNums":1},{"brokerName":"d","perm":6,"writeQueueNums":1}],"brokerDatas":[
	{"brokerName":"a","brokerAddrs":{0:"a:1"}},{"brokerName":"b","brokerAddrs":{0:"b:1"}},
	{"brokerName":"c","brokerAddrs":{0:"c:1"}},{"brokerName":"d","brokerAddrs":{1:"d:1"}}]}`

// newBridge returns a bridge to brokers that refuse everything, and the address and properties of each request to them.
func newBridge(e *servicetest.Env) (*Bridge, chan string) {
	asked := make(chan string, 2)
	r := e.Registrar(func(addr string, req, resp *codec.Command) {
		if addr == "ns:1" {
			resp.Body = []byte(route)
			return
		}
		resp.Code = codec.RespSystemBusy
		asked <- addr + " " + req.Get("i")
	})
	return New(Options{Config: e.Config, Clock: e.Clock, Registrar: r}), asked
}

func TestMessagesGoToAnotherWritableMaster(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns:1", func(t *testing.T, e *servicetest.Env) {
		br, asked := newBridge(e)
		m := &codec.Message{Topic: "T", Body: []byte("m"), Properties: []byte("DELAY\x013\x02TAGS\x01t\x02")}
		for range 10 { // the choice is random
			require.True(t, client.IsResponse(br.SendDue(m), codec.RespSystemBusy))
			require.Equal(t, "b:1 TAGS\x01t\x02", <-asked, "a due message does not wait again")
		}
		require.True(t, client.IsResponse(br.SendHalf(m), codec.RespSystemBusy))
		require.Equal(t, "b:1 DELAY\x013\x02TAGS\x01t\x02", <-asked)
	})
}

func TestFailingBrokerIsNotAskedAgainAtOnce(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns:1", func(t *testing.T, e *servicetest.Env) {
		br, asked := newBridge(e)
		_, err := br.FetchPopped("d", "T", 0, 0)
		require.True(t, client.IsResponse(err, codec.RespSystemBusy), err)
		require.Equal(t, "d:1 ", <-asked)
		_, err = br.FetchPopped("d", "T", 0, 0)
		require.EqualError(t, err, "broker: d could not be asked a moment ago")
		require.Empty(t, asked)
	})
}

// The caller moves past a message that counts as sent, and a failover of the other broker can take an unconfirmed copy.
func TestCopyThatTimesOutDoesNotCountAsSent(t *testing.T) {
	for code, sent := range map[int]bool{codec.RespSuccess: true, codec.RespSlaveNotAvailable: true,
		codec.RespFlushDiskTimeout: false, codec.RespFlushSlaveTimeout: false} {
		servicetest.Run(t, "namesrvAddr=ns:1", func(t *testing.T, e *servicetest.Env) {
			r := e.Registrar(func(addr string, _, resp *codec.Command) {
				if resp.Body = []byte(route); addr != "ns:1" {
					resp.Code = code
					codec.EncodeHeader(resp, &codec.SendMessageResponseHeader{MsgID: "id"})
				}
			})
			err := New(Options{Config: e.Config, Clock: e.Clock, Registrar: r}).SendDue(&codec.Message{Topic: "T", Body: []byte("m")})
			require.Equal(t, sent, err == nil, "code %d: %v", code, err)
		})
	}
}

// A slave may begin later than its master, or have lost a record. Routes list an acting master under the master's id.
func TestPoppedMessageIsGoneOnlyIfAMasterSaysSo(t *testing.T) {
	for _, code := range []int{codec.RespPullOffsetMoved, codec.RespSuccess} {
		for status, gone := range map[string]bool{`{"master":true}`: true, `{"master":false}`: false, "": false} {
			servicetest.Run(t, "namesrvAddr=ns:1", func(t *testing.T, e *servicetest.Env) {
				e.Store.Append(&codec.Message{Topic: "T", Body: []byte("popped")})
				later, err := e.Store.ReadRecord(e.Store.Append(&codec.Message{Topic: "T", Body: []byte("m")}).PhyOffset, nil)
				require.NoError(t, err)
				r := e.Registrar(func(addr string, req, resp *codec.Command) {
					switch {
					case addr == "ns:1":
						resp.Body = []byte(route)
					case req.Code == codec.ReqPullMessage:
						resp.Code, resp.Body = code, later
						codec.EncodeHeader(resp, &codec.PullMessageResponseHeader{NextBeginOffset: 2, MinOffset: 1, MaxOffset: 2})
					case status == "":
						resp.Code = codec.RespSystemBusy
					default:
						resp.Body = []byte(status)
					}
				})
				_, err = New(Options{Config: e.Config, Clock: e.Clock, Registrar: r}).FetchPopped("b", "T", 0, 0)
				require.Error(t, err)
				require.Equal(t, gone, errors.Is(err, pop.ErrGone), "code %d, status %s: %v", code, status, err)
			})
		}
	}
}

// RocketMQ has no HA status with DLedger, and the broker's user may only be allowed to pull.
func TestRouteDecidesForABrokerThatRefusesToTellItsRole(t *testing.T) {
	for _, refusal := range []int{codec.RespSystemError, codec.RespNoPermission, codec.RespRequestCodeNotSupported} {
		for name, gone := range map[string]bool{"b": true, "c": false, "d": false} {
			servicetest.Run(t, "namesrvAddr=ns:1", func(t *testing.T, e *servicetest.Env) {
				r := e.Registrar(func(addr string, req, resp *codec.Command) {
					switch {
					case addr == "ns:1":
						resp.Body = []byte(route)
					case req.Code == codec.ReqPullMessage:
						resp.Code = codec.RespPullOffsetMoved
						codec.EncodeHeader(resp, &codec.PullMessageResponseHeader{NextBeginOffset: 1})
					default:
						resp.Code = refusal
					}
				})
				_, err := New(Options{Config: e.Config, Clock: e.Clock, Registrar: r}).FetchPopped(name, "T", 0, 0)
				require.Error(t, err)
				require.Equal(t, gone, errors.Is(err, pop.ErrGone), "%s refuses with %d: %v", name, refusal, err)
			})
		}
	}
}
