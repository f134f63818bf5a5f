package pop_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// eachKindOfPop runs a test without order, and with the order of either scope. T has the messages 0 to 4.
func eachKindOfPop(t *testing.T, f func(t *testing.T, b *Instance, take func(*Instance, int) []Popped)) {
	for _, scope := range []string{"none", "queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			withOrderByKey(t, "", func(t *testing.T, b *Instance) {
				take := func(b *Instance, most int) []Popped { return b.PopN("T", most, time.Minute) }
				if scope != "none" {
					b.SetOrderScope(scope)
					take = func(b *Instance, most int) []Popped { return b.PopOrdered("", most) }
				}
				b.SendKeyed("a:0", "b:1", "c:2", "d:3", "e:4")
				f(t, b, take)
			})
		})
	}
}

func resetTo(b *Instance, at codec.QueueOffset) {
	b.MustCall(codec.ReqInvokeBrokerToResetOffset, &codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", Offset: &at}, nil)
}

func TestAcksSurviveAKillAfterAResetAndPulls(t *testing.T) {
	eachKindOfPop(t, func(t *testing.T, b *Instance, take func(*Instance, int) []Popped) {
		ackEach(b, take(b, 5))
		resetTo(b, 0)
		b.PullOn(0, 0)
		b.Commit("g", "T", 0, 2)
		ackEach(b, take(b, 1))
		require.Equal(t, []string{"3", "4"}, PopTexts(take(b.Kill(), 32)))
	})
}

func TestKillKeepsASavedSeekToBeforeThePops(t *testing.T) {
	eachKindOfPop(t, func(t *testing.T, b *Instance, take func(*Instance, int) []Popped) {
		b.SendN("U", 0, 100)
		for range 100 { // a large table is saved less often than the offsets
			b.PopN("U", 1, time.Hour)
		}
		Elapse(11 * time.Second)
		b.Commit("g", "T", 0, 3)
		ackEach(b, take(b, 1))
		b.Beat("puller", Consumer(t, "g", 1, "T *"))
		b.Commit("g", "T", 0, 1)
		Elapse(6 * time.Second)
		require.EqualValues(t, 1, b.Kill().Committed("g", "T"))
	})
}

func TestKillKeepsAResetThatTheLogHasRefused(t *testing.T) {
	eachKindOfPop(t, func(t *testing.T, b *Instance, take func(*Instance, int) []Popped) {
		b.Commit("g", "T", 0, 3)
		ackEach(b, take(b, 1))
		b.Store().PausePuts(errors.New("no space"))
		resetTo(b, 1)
		require.Equal(t, []string{"1", "2", "3", "4"}, PopTexts(take(b.Kill(), 32)))
	})
}

func TestOrderedAcksCountAfterAnUnorderedPop(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		withOrderByKey(t, "", func(t *testing.T, b *Instance) {
			b.SetOrderScope(scope)
			b.SendKeyed("a:0", "b:1", "c:2", "d:3")
			got := b.PopOrdered("", 3)
			ackEach(b, got[1:])
			b.Change(got[0], 0)
			require.Equal(t, []string{"0"}, PopTexts(b.PopN("T", 1, time.Minute)))
			require.EqualValues(t, 2, b.LagOf("g"), scope)
			require.Equal(t, []string{"3"}, PopTexts(b.Kill().PopN("T", 32, time.Minute)), scope)
		})
	}
}

func TestAcksSurviveAKillThatLosesTheCommitAfterThem(t *testing.T) {
	eachKindOfPop(t, func(t *testing.T, b *Instance, take func(*Instance, int) []Popped) {
		ackEach(b, take(b, 2))
		b.Commit("g", "T", 0, 3)
		Elapse(2 * time.Second)
		require.Equal(t, []string{"2", "3", "4"}, PopTexts(take(b.Kill(), 32)))
	})
}

func TestLiteAcksSurviveAKillAfterASubscriptionThatSkips(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		b.publish("a", "skipped")
		b.publish("a", "acknowledged")
		Permitted(t, b.subscribe("c", body.LitePartialAdd, &body.OffsetOption{Type: "OFFSET", Value: 1}, "a"))
		b.respondTo(b.expect("c", "acknowledged"), codec.ReqAckMessage)
		b.publish("a", "new")
		b.Instance = b.Kill()
		Permitted(t, b.subscribe("c", body.LiteCompleteAdd, nil, "a"))
		b.expect("c", "new")
	})
}

func TestLagLeavesOutOrderedAcksWhileAnUnorderedPopIsOpen(t *testing.T) {
	eachKindOfPop(t, func(t *testing.T, b *Instance, take func(*Instance, int) []Popped) {
		b.MustAck(take(b, 3)[2])
		b.PopN("T", 1, time.Minute)
		require.EqualValues(t, 4, b.LagOf("g"))
	})
}
