package pop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store"
)

// dyingStore refuses all records after a number of returned messages.
type dyingStore struct {
	*store.MessageStore
	returns int
}

func (s *dyingStore) Append(m *codec.Message) store.PutResult {
	if s.returns == 0 {
		return store.PutResult{Status: store.ServiceNotAvailable, Err: store.ErrClosed}
	}
	if codec.IsRetryTopic(m.Topic) || m.Topic == codec.DLQTopic("g") {
		s.returns--
	}
	return s.MessageStore.Append(m)
}

// A second copy would come after the consumer has acknowledged the first.
func TestKillDuringAReturnRepeatsNothing(t *testing.T) {
	for limit, topic := range []string{codec.DLQTopic("g"), codec.PopRetryTopicV1("T", "g")} {
		for _, lives := range [][]int{{1}, {3}, {4}, {6}, {1, 1, 1, 1}} {
			runRig(t, 6, func(t *testing.T, r *rig) {
				log := &dyingStore{MessageStore: r.log, returns: lives[0]}
				r.o.Store, r.o.RetryLimit = log, func(string) (int32, bool) { return int32(limit), true }
				r.o.Forward = func(m *codec.Message, _ string, _ codec.PhyOffset) (store.PutResult, bool) {
					return log.Append(m), true
				}
				r.Start(false)
				r.take(3, false)
				r.take(3, false)
				after(time.Minute)
				for _, returns := range append(lives[1:], -1) {
					after(2 * time.Second)
					r.kill()
					require.Zero(t, log.returns)
					log.returns = returns
					r.Start(false)
				}
				after(2 * time.Second)
				require.Equal(t, []string{"0", "1", "2", "3", "4", "5"}, r.bodies(topic), "killed after %v", lives)
				require.Zero(t, r.Open())
			})
		}
	}
}
