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
				r.must(master, putOrderScope(keyedPops.group, scope))
				r.sendKeys(master, "aabbb")
				for _, d := range r.deliveries(r.must(master, keyedPops.pop(9)))[2:] {
					r.must(master, keyedPops.ack(d.receipt))
				}
				elapse(2 * keyedPops.invisible)
				r.must(master, keyedPops.ack(r.deliveries(r.must(master, keyedPops.pop(1)))[0].receipt))
				r.expireLog(master)
				r.wipeSlaves(master)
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

// The slaves delete a log file while no message is open. The master keeps it, and is then replaced.
func TestNewReplicaKnowsTheOpenKeysOfArchivedMessages(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring, func(r *rig, master *machine) {
		p := keyedPops
		p.invisible = time.Minute
		expect := func(count int, want ...codec.QueueOffset) []delivery {
			r.t.Helper()
			var offsets []codec.QueueOffset
			got := r.deliveries(r.observer.callAt(master, p.pop(count)))
			for _, d := range got {
				offsets = append(offsets, d.at.offset)
			}
			require.Equal(r.t, want, offsets)
			return got
		}
		r.must(master, putTopicWith(p.topic, 1, longReserve))
		r.must(master, putOrderScope(keyedPops.group, "key"))
		r.sendKeys(master, "aaabca")
		r.must(master, p.ack(expect(1, 0)[0].receipt))
		end := r.rollLog(master)
		for _, m := range r.others(master) {
			r.await("the slave's log has expired", func() bool { return !m.backdate(end) })
		}
		open := expect(3, 1, 2, 3)
		r.must(master, p.ack(open[1].receipt))
		r.failOver(master)
		master.wipe()
		master.start()
		r.makeMaster(master)
		r.must(master, p.ack(expect(9, 4)[0].receipt))
		r.must(master, p.ack(open[0].receipt))
		r.must(master, p.ack(expect(9, 5)[0].receipt))
		elapse(p.invisible)
		expect(9, 3)
	})
}

// sendKeys stores one message for each letter, which is its key.
func (r *rig) sendKeys(master *machine, keys string) {
	var data []byte
	for _, key := range keys {
		data = sure(codec.AppendBatchEntry(data, codec.BatchEntry{Body: []byte("k"),
			Properties: codec.AppendProperty(nil, codec.PropShardingKey, string(key))}))
	}
	r.must(master, client.NewSend(&codec.SendMessageHeader{Topic: []byte(keyedPops.topic), Batch: true}, data))
	elapse(time.Second)
}
