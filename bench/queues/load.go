package main

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/fanout"
	"skylark/internal/ops"
)

const (
	queuesPerTopic = 4
	connections    = 4
	// window is the number of sends that a connection writes before it reads their answers.
	window = 64
	// stride is a prime above any number of queues: its multiples visit each queue once, in no order that a cache could use.
	stride = 2_147_483_647
)

func topicName(i int) string { return fmt.Sprintf("Topic%08d", i) }

func topicConfig(i int) *body.TopicConfig {
	return &body.TopicConfig{TopicName: topicName(i), ReadQueueNums: queuesPerTopic, WriteQueueNums: queuesPerTopic, Perm: 6,
		TopicFilterType: "SINGLE_TAG"}
}

func (r *run) createTopics(from, to int) (err error) {
	for from < to && err == nil {
		var list body.CreateTopicListRequestBody
		for ; from < to && len(list.TopicConfigList) < 5000; from++ {
			list.TopicConfigList = append(list.TopicConfigList, topicConfig(from))
		}
		_, err = r.client.Do(r.ctx, r.Addr, ops.BodyRequest(codec.ReqUpdateAndCreateTopicList, nil, &list))
	}
	return err
}

// load is a number of messages for each of some queues, which begin with those of a topic.
type load struct{ topic, queues, rounds int }

// send returns when all messages can be consumed.
func (r *run) send(l load) error {
	errs := make([]error, connections)
	total := l.queues * l.rounds
	fanout.Range(connections, connections, func(i int) {
		errs[i] = r.sendRange(l, total*i/connections, total*(i+1)/connections)
	})
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	return r.Await(r.ctx, func() bool {
		info, _ := r.client.RuntimeInfo(r.ctx, r.Addr)
		return info["dispatchBehindBytes"] == "0"
	})
}

// sendRange sends some messages of a load on one connection. Each round is divided among the connections.
func (r *run) sendRange(l load, from, to int) (err error) {
	ids := codec.NewUniqueIDGenerator(netip.AddrFrom4([4]byte{127, 0, 0, 1}), os.Getpid(), rand.Uint32(), time.Now)
	var templates [queuesPerTopic]*client.SendTemplate
	placeholder := []byte(topicName(0))
	for id := range templates {
		templates[id], err = client.NewSendTemplate(client.TemplateOptions{Code: codec.ReqSendMessageV2, UniqKeys: ids,
			Header: codec.SendMessageHeader{ProducerGroup: []byte("bench"), Topic: placeholder, QueueID: int32(id)}})
		if err != nil {
			return err
		}
	}
	conn, err := net.Dial("tcp", r.Addr) // the time limit kills the broker, which ends all waiting
	if err != nil {
		return err
	}
	defer conn.Close()
	in, payload, out := bufio.NewReaderSize(conn, 64<<10), bytes.Repeat([]byte("x"), r.o.bodyBytes), []byte(nil)
	share := l.queues / connections
	for first := from / l.rounds; from < to && err == nil; out = out[:0] {
		n, now := min(window, to-from), time.Now().UnixMilli()
		for end := from + n; from < end; from++ {
			q, head := (first+from%share)*stride%l.queues, len(out)
			out = templates[q%queuesPerTopic].AppendHead(out, client.Send{Opaque: int32(from), BornMillis: now,
				BodyBytes: len(payload)})
			copy(out[head+bytes.Index(out[head:], placeholder):], topicName(l.topic+q/queuesPerTopic))
			out = append(out, payload...)
		}
		for _, err = conn.Write(out); n > 0 && err == nil; n-- {
			err = readSuccess(in)
		}
	}
	return err
}

// readSuccess reads an answer with a JSON header.
func readSuccess(in *bufio.Reader) error {
	frame, err := in.Peek(4)
	if err == nil {
		frame, err = in.Peek(4 + int(binary.BigEndian.Uint32(frame)))
	}
	if err != nil {
		return err
	}
	if !bytes.Contains(frame, []byte(`"code":0,`)) {
		return fmt.Errorf("a send failed: %q", frame)
	}
	_, err = in.Discard(len(frame))
	return err
}

// check reads the last message of a thousand queues.
func (r *run) check() error {
	for i := range min(1000, r.o.queues) {
		q := i * stride % r.o.queues
		topic, id, end := topicName(1+q/queuesPerTopic), int32(q%queuesPerTopic), codec.QueueOffset(r.rounds)
		got, err := r.client.Pull(r.ctx, r.Addr,
			client.PullRequest{Group: "bench", Topic: topic, QueueID: id, QueueOffset: end - 1})
		if err != nil {
			return err
		}
		if got.MaxOffset != end || !bytes.Contains(got.Body, []byte(topic)) {
			return fmt.Errorf("%s-%d does not serve its %d messages; it ends at %d", topic, id, end, got.MaxOffset)
		}
	}
	return nil
}
