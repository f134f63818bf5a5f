package produce

import (
	"strings"

	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/store"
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
	used  int
	sizes sizeTally
}

// count adds one message; the counters of another topic are brought up to date first.
func (y *sendTally) count(m *stats.Manager, t *topic.Topic, queueID int32, sizeBytes int, latencyMillis int64) {
	if t != y.topic {
		y.flushTopic(m)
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
	y.sizes.flush()
	y.flushTopic(m)
}

func (y *sendTally) flushTopic(m *stats.Manager) {
	if y.topic == nil {
		return
	}
	y.topic.Put.CountTurn(y.puts, y.bytes)
	y.flushQueues()
	m.CountPut(y.puts, y.topic.System)
	y.topic, y.puts, y.bytes = nil, 0, 0
}

// sizeTally sums a run of messages of one topic, type and size bucket for the metrics.
type sizeTally struct {
	topic           *topic.Topic
	event           stats.Event
	bucket          int
	messages, bytes int64
}

func (y *sizeTally) count(t *topic.Topic, e stats.Event, put *store.PutResult) {
	bytes := int64(put.EndOffset - put.PhyOffset)
	each := bytes
	if put.Count > 1 {
		each /= int64(put.Count)
	}
	if bucket := e.Bucket(each); t != y.topic || e != y.event || bucket != y.bucket {
		y.flush()
		y.topic, y.event, y.bucket = t, e, bucket
	}
	y.messages += int64(put.Count)
	y.bytes += bytes
}

func (y *sizeTally) flush() {
	if y.topic != nil {
		y.topic.Put.Series().ObserveMany(y.event, y.bucket, y.messages, y.bytes)
		*y = sizeTally{}
	}
}

// deadLetterSeries returns where a dead letter counts that a consumer has sent itself.
func (svc *Service) deadLetterSeries(dlq *topic.Topic, properties []byte) *stats.Series {
	group := strings.TrimPrefix(dlq.Name, codec.DLQTopicPrefix)
	name, _ := codec.LookupProperty(properties, codec.PropRetryTopic)
	if origin := svc.o.Topics.Lookup(name); origin != nil {
		return svc.o.Stats.GroupGet(group, origin.Name).Series()
	}
	return svc.o.Stats.GroupGet(group, codec.RetryTopic(group)).Series()
}
