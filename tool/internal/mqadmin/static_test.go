package mqadmin

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// begin starts a change of the topic S, which a test then leaves unfinished.
func (s *site) begin() *staticChange {
	c := &call{Session: ops.NewSession(ops.Target{Client: s.client, NameServers: []string{s.NamesrvAddr()}}),
		options: options{"topic": "S", "clusters": "DefaultCluster"}, ctx: s.t.Context(), out: io.Discard}
	change, err := c.beginStaticChange()
	require.NoError(s.t, err)
	return change
}

// requireQueue reads a logical queue of S as a client does. want has "offset:body" of each message.
func (s *site) requireQueue(addr string, id int32, want ...string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		require.Equal(t, want, s.readQueue(t, addr, id))
	}, time.Minute, 5*time.Millisecond)
}

func (s *site) readQueue(t require.TestingT, addr string, id int32) []string {
	var got []string
	h := codec.PullMessageHeader{ConsumerGroup: []byte(codec.ToolsConsumerGroup), Topic: []byte("S"), QueueID: id,
		MaxMsgNums: 32, SysFlag: codec.PullFlagSubscription, Subscription: []byte("*"), ExpressionType: []byte("TAG")}
	for {
		req := codec.NewRequest(codec.ReqPullMessage)
		h.Encode(req)
		resp, err := s.client.Call(s.t.Context(), addr, req)
		require.NoError(t, err)
		pulled, err := client.ParsePull(resp)
		require.NoError(t, err)
		if pulled.NextBeginOffset <= h.QueueOffset {
			break
		}
		delta, _ := strconv.Atoi(resp.Get("offsetDelta"))
		require.NoError(t, client.EachRecord(pulled.Body, func(r *codec.Record) error {
			got = append(got, fmt.Sprintf("%d:%s", int(r.QueueOffset)+delta, r.Body))
			return nil
		}))
		h.QueueOffset = pulled.NextBeginOffset
	}
	return got
}

func TestStaticTopicKeepsItsOffsets(t *testing.T) {
	s := newSite(t)
	b, stopB := s.addBroker("brokerName=broker-b")
	s.play(`
updateTopic -b BROKER -t T | success
! updateStaticTopic -c DefaultCluster -t T -qn 8 | ordinary topic
! updateStaticTopic -b broker-x -t S -qn 2 | no broker is named
! updateStaticTopic -b broker-a -t S -qn 0 | give -qn
! updateStaticTopic -t S -qn 2 | either -b or -c
! remappingStaticTopic -b broker-a -t S | no broker has
updateStaticTopic -c DefaultCluster -t S -qn 2 | new mapping data
! updateStaticTopic -c DefaultCluster -t S -qn 1 | cannot shrink
? sendMessage -t S -i 1 -p one | ^broker-b +1`)
	first, err := s.begin().save("old", ".before")
	require.NoError(t, err)
	s.play(`
remappingStaticTopic -b broker-a -t S | new mapping data
remappingStaticTopic -b broker-a -t S | new mapping data
? sendMessage -t S -i 1 -p two | ^broker-a +1
! remappingStaticTopic -t S -mf FILE | has changed since
! updateStaticTopic -t U -mf FILE | describes 2 queues of "S"
remappingStaticTopic -t S -mf FILE -fr true | new mapping data
? sendMessage -t S -i 1 -p three | ^broker-b +1
updateStaticTopic -c DefaultCluster -t S -qn 4 | new mapping data
? sendMessage -t S -i 3 -p four | ^broker-b +3`, "FILE", first)
	s.requireQueue(b, 1, "0:one", "10000:two", "20000:three")
	s.requireQueue(b, 3, "0:four")
	stopB()
	s.play(`
! remappingStaticTopic -b broker-a -t S | broker-b
! updateStaticTopic -b broker-a -t S -qn 5 | broker-b`)
}

func TestInterruptedMoveIsFinished(t *testing.T) {
	for _, told := range [][]string{{"broker-b"}, {"broker-b", "broker-a"}} {
		s := newSite(t)
		s.addBroker("brokerName=broker-b")
		s.play("updateStaticTopic -b broker-a -t S -qn 1 | new mapping\n? sendMessage -t S -b broker-a -p one | SEND_OK")
		change := s.begin()
		change.assign(0, "broker-b")
		for _, share := range change.shares {
			share.MappingDetail.Epoch++
			share.MappingDetail.HostedQueues[0] = change.queues[0]
		}
		require.NoError(t, change.tell(told))
		s.play(`
? sendMessage -t S -b broker-b -p two | SEND_OK
remappingStaticTopic -b broker-a -t S | Finishing an interrupted move
? sendMessage -t S -p three | ^broker-a`)
		s.requireQueue(s.BrokerAddr(), 0, "0:one", "10000:two", "20000:three")
	}
}

func TestInterruptedCreationNeedsItsFile(t *testing.T) {
	s := newSite(t)
	s.addBroker("brokerName=broker-b")
	change := s.begin()
	change.grow(2, change.targets)
	change.masters["broker-b"] = change.masters["broker-a"] // which refuses the share of another
	err := change.publish()
	require.Error(t, err)
	_, file, _ := strings.Cut(err.Error(), "-mf ")
	s.play(`
! updateStaticTopic -c DefaultCluster -t S -qn 2 | no registered broker has queue 1
updateStaticTopic -t S -mf FILE | new mapping
? sendMessage -t S -i 1 -p one | ^broker-b +1`, "FILE", file)
}

func TestBalanceMovesTheFewestQueues(t *testing.T) {
	l, err := newLayout("S", map[string]*body.TopicConfigAndQueueMapping{})
	require.NoError(t, err)
	l.grow(8, []string{"b", "c"})
	l.balance([]string{"a", "b", "c"})
	require.Equal(t, map[string]int{"a": 2, "b": 3, "c": 3}, l.load())
	require.Len(t, l.moving(), 2)
}

// Lists that still name the physical queues of a lost broker would read those of its replacement.
func TestReplacementOfALostBrokerReusesNoPhysicalQueue(t *testing.T) {
	s := newSite(t)
	_, lose := s.addBroker("brokerName=broker-b")
	s.play(`
updateStaticTopic -b broker-b -t S -qn 1 | new mapping
? sendMessage -t S -p lost | ^broker-b
remappingStaticTopic -b broker-a -t S | new mapping
? sendMessage -t S -p one | ^broker-a`)
	lose()
	b, _ := s.addBroker("brokerName=broker-b")
	s.play(`
! updateStaticTopic -b broker-a -t S -qn 2 | broker-b no longer has S, although queue 0 has older messages there.*-fr true
! remappingStaticTopic -b broker-b -t S | broker-b no longer has S
updateStaticTopic -b broker-a -t S -qn 1 -fr true | new mapping`)
	s.requireQueue(s.BrokerAddr(), 0, "10000:one")
	s.play("remappingStaticTopic -b broker-b -t S | new mapping\n? sendMessage -t S -p two | ^broker-b")
	s.requireQueue(b, 0, "10000:one", "20000:two")
}
