package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

// plant gives queue 0 of a topic a message with an offset and an age.
func (s *site) plant(topic, text string, at codec.QueueOffset, age time.Duration) {
	m := codec.Message{Topic: topic, Body: []byte(text), QueueOffset: at, PreparedTransactionOffset: -1,
		StoreTimestamp: time.Now().Add(-age).UnixMilli()}
	for n := 0; n == 0; {
		var err error
		n, _, err = s.store.AppendCopies([]codec.Message{m}, s.store.NextOffset(topic, 0))
		require.NoError(s.t, err)
	}
}

func TestMirroredReserveTimeTakesEffect(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		permitted(t, source.createWithAttributes("A", "+reserve.time=1"))
		source.plant("A", "old", 0, time.Hour-2*settleTime)
		source.plant("A", "new", 3000, 0)
		target.mirror(source.creation())
		require.Equal(t, []string{"old", "new"}, target.pullFromZero("A"))
		elapse(2 * settleTime)
		require.Equal(t, []string{"new"}, target.pullFromZero("A"))
	})
}

// A mirror finds its position in a retry queue by the last stamp there.
func TestResentCopyLosesItsMirrorStamp(t *testing.T) {
	twoSites(t, "", func(t *testing.T, s, _ *site) {
		s.plant("T", "dead", 0, time.Hour)
		elapse(time.Second)
		require.NoError(t, s.receive.Engine().Resend(&s.all("T", 0)[0], "T", "g"))
		elapse(time.Second)
		require.Zero(t, s.all(codec.PopRetryTopicV1("T", "g"), 0)[0].PreparedTransactionOffset)
	})
}
