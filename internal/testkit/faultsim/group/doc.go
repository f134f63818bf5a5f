// Package group runs three real brokers and their controllers on a simulated network, with disks that can
// crash, in virtual time. It talks to them only over the wire, and checks everything that they acknowledge
// against a ledger. It consists of tests only.
//
//	make sim            5,000 seeds; `make test` runs six, and `make test SHORT=` also the directed tests
//	make sim SEED=17    one seed, with every fault, request and log line
//
// A seed fixes the settings, the faults and the clients' choices. Goroutines that are ready at the same
// instant run in any order, so a failure may need a few runs to show again; it always prints its trace.
//
// # Faults
//
// Most seeds use haAckRule=majority, the others allAckInSyncStateSet. Each draws its own mix of SYNC_FLUSH, access control,
// rate limits, the PROXY protocol, duplicate suppression, a tier, compaction, reserve.time, a limit of the log, key-value
// queues, retirement, broadcasting, added queues, lite topics, new consumers and changes of the kind of consumer. In most,
// the log rolls and expires after each episode. Each has a few episodes, in which clients work while
//   - links are delayed, cut or reset, in one direction or both, on all ports or on one;
//   - brokers and controllers are paused, stopped, killed, isolated or wiped, or lose their power;
//   - the master hands over, or a controller is replaced;
//   - the master of another group, with topics of the same names, listens at the address of a broker that is down. Clients
//     name their broker as Java 5 does, and believe that master's answers to consumers, except its locks;
//   - a broker stays away until its log has expired on the others, or one disk or all are full;
//   - the master fails while it moves retries to another kind of consumer, or deletes idle lite topics;
//   - the tier loses objects, which come back from a backup, or its volume is unmounted;
//   - all machines lose their power, and one broker does not come back or comes back empty.
//
// At most one broker and one controller lose data in an episode. A power cut of all comes during an episode
// only with SYNC_FLUSH. Without it the group must still serve again and agree on one state.
//
// # Checks
//
// An operation that got an error or no answer may or may not have happened. One that was acknowledged must
// hold:
//   - A message of any kind reaches a pull group and a POP group, never early or rolled back. It keeps its
//     queue offset, and a repeated send stores it once. A message that was sent back comes again.
//   - An archived message outlasts the log, and a deleted key stays deleted. A handover repeats no message.
//   - A popped message stays invisible for its time, and does not come again after its ack.
//   - A queue lock and an orderly message have one holder, and orderly messages are not skipped.
//   - With order.scope=key, a key has one holder and keeps its order. A pop like that of a gRPC push consumer gets one key.
//     In either scope, a pop that asks for one message of each key gets no second one.
//   - An orderly pull consumer and ordered pops of one group never have a queue at once. After a replay, each key goes on
//     to its last message, unless a commit or an ack may have arrived late.
//   - Each member of a broadcasting group, which acts as Java's push consumer does, gets every message since its start.
//     If the master knew it during a reset, it gets those from the new offset again, even if answers are lost.
//   - Pulling, popping and broadcasting consumers that are stopped while their topic gets more queues miss nothing.
//   - A new group that starts at the end gets every message since its first denial. If it takes its queue late, at a master
//     to which it has stayed connected, it gets those since its first heartbeat.
//   - The first broadcasting member of a clustering group gets the messages after the group's offset.
//   - A group that changes between push, POP and lite pull consumers processes each message or makes it a dead letter, and
//     its lag ends. A copy whose ack or commit was confirmed does not come again.
//   - A lite topic has one holder and keeps its order, while members subscribe and leave. It expires only if the group has
//     finished it or never begun it, and no message comes again after its ack.
//   - Offsets, resets, topics, groups, request modes, users and policies have their last value, and nothing
//     that was deleted or purged comes back. A one-way commit counts as acknowledged after 100 ms on healthy
//     links.
//
// Besides, each epoch has one master, each term of the controllers has one leader, and confirmed logs are
// equal. A healthy majority must get a master that takes messages. After a single fault, sends and consumption must
// resume within resumeLimit. In the end all tables and logs are equal, the log stops growing, and each member is audited as
// the master.
//
// # Mirrors
//
// TestMirrorSeeds adds a second group that mirrors the first, and gives both the same kinds of fault. The copy must be exact
// after each episode. In the end the mirror is promoted, by force for odd seeds, and the ledger must hold at the copy.
// TestMirrorChanges runs every command of `skylark admin` that changes something at the source. The copy must then equal
// the source, or the status, the metrics and an alert of deploy/monitoring must all show each difference, until the
// operator has mended it. Users and broker settings are each site's own. A byte limit at the copy, a promotion and
// the way back follow.
//
// # Topics that spread
//
// TestSpreadSeeds adds a name server and the master of another group, which both fail too. In each episode the group gets a
// topic whose consumers are stopped, and known only to that other master. There the topic exists, was deleted, or never was.
// The consumers start at the end, during the faults or after them, and must get every acknowledged message. Each seed
// draws its own mix of several queues, queues that are added during the faults, plain, ordered and keyed POP groups, a
// second name server, one that loses its disk, and connections that drop between the choice of an offset and the first pull.
// In some, two members of a group take a queue at once, or a queue is handed over or a consumer replaced after one of its
// first pulls.
//
// # Virtual time
//
// Time passes only when all goroutines wait for channels or timers. It stands still if one waits for a
// sync.Mutex whose holder waits for the network. The test then ends after the time of the flag -hang, and
// prints that goroutine.
package group
