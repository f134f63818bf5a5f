package produce

import (
	"skylark/broker/stats"
	"skylark/broker/topic"
)

// tallyQueues is the number of queues that a tally counts before it has to flush them.
const tallyQueues = 16

// sendTally sums the statistics of a batch, so that loops update the shared counters once per batch. Ten contended atomic
// additions cost as much as copying a message.
type sendTally struct {
	topic  *topic.Topic
	puts   int
	bytes  int
	queues [tallyQueues]struct {
		id      int32
		puts    int
		latency int64
	}
	used int
}

// count adds one message; the counters of another topic are brought up to date first.
func (y *sendTally) count(m *stats.Manager, t *topic.Topic, queueID int32, sizeBytes int, latencyMillis int64) {
	if t != y.topic {
		y.flush(m)
		y.topic = t
	}
	y.puts++
	y.bytes += sizeBytes
	i := 0
	for i < y.used && y.queues[i].id != queueID {
		i++
	}
	if i == y.used {
		if i == tallyQueues {
			y.flushQueues()
			i = 0
		}
		y.queues[i].id, y.queues[i].puts, y.queues[i].latency = queueID, 0, 0
		y.used = i + 1
	}
	y.queues[i].puts++
	y.queues[i].latency += latencyMillis
}

func (y *sendTally) flushQueues() {
	for i := range y.queues[:y.used] {
		q := &y.queues[i]
		y.topic.Put.CountLatency(q.id, q.puts, q.latency)
	}
	y.used = 0
}

// flush brings the counters up to date and forgets the topic.
func (y *sendTally) flush(m *stats.Manager) {
	if y.topic == nil {
		return
	}
	y.topic.Put.CountTurn(y.puts, y.bytes)
	y.flushQueues()
	m.CountPut(y.puts, y.topic.System)
	y.topic, y.puts, y.bytes = nil, 0, 0
}
