package main

import (
	"fmt"
	"strconv"
	"time"

	"skylark/bench"
)

// workload is a row of a table.
type workload struct {
	title string
	kind  bench.Kind
	grpc  string // the workload of `skylark bench grpc` that runs instead
	topic string
	count int // messages of a round at scale 1
	shape func(*bench.Options)
	// warm is the number of rounds that a Java server needs to compile its code. Sends are small in them, to spare the disk.
	warm int
	// kafkaTool is the command line of Kafka's own load for a body size. Without it Kafka has no such workload.
	kafkaTool  func(size int) string
	javaClient bool     // RocketMQ's own client makes the load
	floor      bool     // the lower bound can serve it
	also       []figure // rows below that of the CPU time
}

// tables are the workloads by part. Reads take what the sends before them have stored.
var tables = map[string][]workload{
	"production": {
		{title: "Send, 4 connections × 32 in flight", kind: bench.Produce, topic: "sends", count: 80_000, warm: 8,
			shape: inFlight(4, 32), also: []figure{rate}},
		{title: "Send from the Java client, 128 in flight", kind: bench.Produce, topic: "sends", count: 60_000,
			shape: inFlight(1, 128), javaClient: true},
		{title: "Read 32 at a time", kind: bench.Consume, topic: "sends", count: 400_000, warm: 3, shape: reads(32)},
		{title: "1,000 a second to a waiting consumer", kind: bench.EndToEnd, topic: "waiting", count: 6000, warm: 3,
			shape: paced(1000), also: []figure{p50}},
	},
	"production-grpc": { // the sends leave enough for the warm-up of the receives
		{title: "Send", kind: bench.Produce, grpc: "send", count: 40_000, warm: 5, shape: inFlight(4, 32)},
		{title: "Receive and ack", kind: bench.Pop, grpc: "receive", count: 20_000, warm: 4, shape: inFlight(4, 32)},
	},
	"replicas": {
		{title: "Send, 4 connections × 32 in flight", kind: bench.Produce, topic: "sends", count: 120_000, warm: 12,
			shape: inFlight(4, 32), floor: true, also: []figure{rate}},
		{title: "Send, 64 connections × 1", kind: bench.Produce, topic: "sends", count: 40_000, shape: inFlight(64, 1),
			floor: true},
		{title: "Send, one at a time", kind: bench.Produce, topic: "sends", count: 8000, shape: inFlight(1, 1), floor: true},
		{title: "2,000 a second to a waiting consumer", kind: bench.EndToEnd, topic: "waiting", count: 12_000, warm: 3,
			shape: paced(2000), also: []figure{p50}},
		{title: "Send in batches of 32", kind: bench.Produce, topic: "batches", count: 200_000, warm: 4,
			shape: batches, kafkaTool: kafkaProducer("all"), floor: true},
	},
	"flush": {
		{title: "Send, 4 connections × 32 in flight", kind: bench.Produce, topic: "sends", count: 60_000, warm: 12,
			shape: inFlight(4, 32), also: []figure{rate}},
	},
	"grpc": { // enough is sent for each round of receives to be repeated twice
		{title: "Send", kind: bench.Produce, grpc: "send", count: 120_000, shape: inFlight(4, 32), floor: true},
		{title: "Receive and ack", kind: bench.Pop, grpc: "receive", count: 40_000, shape: inFlight(4, 32), floor: true},
	},
	"single": {
		{title: "Send, 4 connections × 32 in flight", kind: bench.Produce, topic: "sends", count: 400_000, warm: 2,
			shape: inFlight(4, 32), floor: true, also: []figure{rate}},
		{title: "The same with 128 bytes", kind: bench.Produce, topic: "small", count: 400_000, floor: true,
			shape: func(o *bench.Options) { o.Size = 128 }},
		{title: "The same over 2,000 queues", kind: bench.Produce, topic: "wide", count: 200_000, floor: true,
			shape: func(o *bench.Options) { o.Topics, o.Queues = 2, 1000 }},
		{title: "Send, one at a time", kind: bench.Produce, topic: "sends", count: 20_000, shape: inFlight(1, 1), floor: true},
		{title: "Send in batches of 32", kind: bench.Produce, topic: "batches", count: 400_000, warm: 4,
			shape: batches, kafkaTool: kafkaProducer("1"), floor: true},
		{title: "Read 32 at a time", kind: bench.Consume, topic: "batches", count: 1_200_000, warm: 3, shape: reads(32),
			kafkaTool: kafkaConsumer(kafkaBatchBytes(1024)), floor: true},
		{title: "Read 1 MiB of a queue at a time", kind: bench.Consume, topic: "batches", count: 1_200_000, warm: 2,
			shape: reads(1000), kafkaTool: kafkaConsumer(50 << 20)},
		{title: "3,000 a second to a waiting consumer", kind: bench.EndToEnd, topic: "waiting", count: 18_000, warm: 2,
			shape: paced(3000)},
		{title: "Half message and commit", kind: bench.Produce, topic: "halves", count: 80_000, warm: 2,
			shape: func(o *bench.Options) { o.Transaction = true }},
		{title: "POP and ack", kind: bench.Pop, topic: "sends", count: 100_000, warm: 2,
			shape: func(o *bench.Options) { o.Group = "pop_" + strconv.FormatInt(time.Now().UnixNano(), 36) }},
	},
}

func inFlight(conns, window int) func(*bench.Options) {
	return func(o *bench.Options) { o.Conns, o.Window = conns, window }
}

func paced(perSecond float64) func(*bench.Options) {
	return func(o *bench.Options) { o.Conns, o.Rate = 1, perSecond }
}

func reads(messages int) func(*bench.Options) {
	return func(o *bench.Options) { o.PullBatch, o.Loop = messages, true }
}

// batches has as many in flight as Kafka's producer.
func batches(o *bench.Options) { o.Batch, o.Window = 32, 5 }

// kafkaBatchBytes hold 32 records.
func kafkaBatchBytes(size int) int { return 32*(size+12) + 100 }

func kafkaProducer(acks string) func(int) string {
	return func(size int) string {
		return fmt.Sprintf("ProducerPerformance --record-size %d --throughput -1 --command-property acks=%s "+
			"enable.idempotence=false linger.ms=5 batch.size=%d", size, acks, kafkaBatchBytes(size))
	}
}

func kafkaConsumer(fetchBytes int) func(int) string {
	return func(int) string {
		return fmt.Sprint("ConsumerPerformance --command-property fetch.max.bytes=", fetchBytes)
	}
}
