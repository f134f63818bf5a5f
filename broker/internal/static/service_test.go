package static

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/statictopic"
	"skylark/codec"
)

// movedQueue is a logical queue with the offsets 5 to 8 on broker b, and 1000 and 1001 here. Groups stand at 7 on b.
func movedQueue(t *testing.T, e *servicetest.Env) (*Service, *statictopic.Queue) {
	onB := map[int]string{codec.ReqGetMinOffset: "5", codec.ReqGetMaxOffset: "9", codec.ReqQueryConsumerOffset: "7"}
	r := e.Registrar(func(addr string, req, resp *codec.Command) {
		if addr == "ns:1" {
			resp.Body = []byte(`{"brokerDatas":[{"brokerName":"b","brokerAddrs":{0:"b:1"}}]}`)
		} else if req.Code == codec.ReqGetTopicConfig {
			resp.Body = []byte(`{"mappingDetail":{}}`)
		} else if req.Get("lo") == "false" && req.Get("queueId") == "3" {
			resp.Set("offset", onB[req.Code])
		}
	})
	svc := New(Options{Config: e.Config, Clock: e.Clock, Store: e.Store, Offsets: e.Offsets, Statics: e.Statics,
		Stale: e.Stale, Registrar: r})
	t.Cleanup(svc.Close)
	e.Put("first")
	e.Put("second")
	old, head := &statictopic.Segment{BrokerName: "b", QueueID: 3}, &statictopic.Segment{BrokerName: "a", LogicOffset: 1000}
	return svc, &statictopic.Queue{Topic: "T", Head: head, Segments: []*statictopic.Segment{old, head}}
}

func TestBoundsSpanTheSegments(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns:1", func(t *testing.T, e *servicetest.Env) {
		svc, q := movedQueue(t, e)
		first, err := svc.MinOffset(q)
		require.NoError(t, err)
		require.EqualValues(t, 5, first)
		end, err := svc.MaxOffset(q)
		require.NoError(t, err)
		require.EqualValues(t, 1002, end)
		q.Segments[0].BrokerName = "c"
		_, err = svc.MinOffset(q)
		require.EqualError(t, err, "c, which has a part of the static topic T, has no master")
	})
}

func TestGroupStandsInItsNewestSegment(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns:1", func(t *testing.T, e *servicetest.Env) {
		svc, q := movedQueue(t, e)
		progress := func() codec.QueueOffset {
			at, err := svc.ConsumerOffset(q, codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T"}, nil)
			require.NoError(t, err)
			return at
		}
		require.EqualValues(t, 7, progress())
		for _, stored := range []codec.QueueOffset{1, 1001} { // Java stores the offset of a pull untranslated
			require.NoError(t, e.Offsets.Commit(servicetest.Remote, "g", "T", 0, stored))
			require.EqualValues(t, 1001, progress())
		}
	})
}

func TestQueueOfAnotherLeaderIsRefused(t *testing.T) {
	_, err := Find(&statictopic.Mapping{}, []byte("T"), 0)
	servicetest.Refused(t, codec.RespNotLeaderForQueue, err)
}
