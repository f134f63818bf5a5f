package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
)

func TestNewReplicaKnowsTheOrderedAcksOfArchivedMessages(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			singleRun(t, majority+expiring, func(r *rig, master *machine) {
				r.must(master, putTopicWith(keyedPops.topic, 1, longReserve))
				r.must(master, putOrderScope(scope))
				var data []byte
				for _, key := range "aabbb" {
					data = sure(codec.AppendBatchEntry(data, codec.BatchEntry{Body: []byte("k"),
						Properties: codec.AppendProperty(nil, codec.PropShardingKey, string(key))}))
				}
				r.must(master, client.NewSend(&codec.SendMessageHeader{Topic: []byte(keyedPops.topic), Batch: true}, data))
				elapse(time.Second)
				for _, d := range r.deliveries(r.must(master, keyedPops.pop(9)))[2:] {
					r.must(master, keyedPops.ack(d.receipt))
				}
				elapse(2 * keyedPops.invisible)
				r.must(master, keyedPops.ack(r.deliveries(r.must(master, keyedPops.pop(1)))[0].receipt))
				r.expireLog(master)
				for _, m := range r.others(master) {
					m.wipe()
					m.start()
					r.awaitSync()
				}
				master = r.failOver(master)
				var got []codec.QueueOffset
				for _, d := range r.deliveries(r.must(master, keyedPops.pop(9))) {
					got = append(got, d.at.offset)
				}
				require.Equal(r.t, []codec.QueueOffset{1}, got)
			})
		})
	}
}
