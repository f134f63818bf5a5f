// Package contract checks what every consumer may rely on. A seeded model runs the same operations over pull, POP and gRPC
// in both proxy modes, on each kind of topic, against real brokers in this process.
//
// The operations are sends of all sizes, acks, failures, repeated requests, restarts, live changes of settings,
// new filters, visiting members, fewer and more queues, resets, topics that come late or are made again, and changes of the
// mode and of the scope of order. The last restart interrupts one change in each cell; eight seeds in a row interrupt all.
// With -quorum, one broker is three processes with SYNC_FLUSH: first its master is killed, and later all three.
// The last restart kills the master if the seed is odd, and otherwise all three.
//
// The model checks that each message comes until it is acknowledged and never after, in its order and with its attempt
// count; that exactly the messages which keep failing become dead letters; and that lag is what would still come.
//
//	go test ./test/contract -seeds 20
//	go test ./test/contract -seed 7 -cells grpc-cluster/fifo
package contract
