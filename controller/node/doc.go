// Package node is one member of a group of controllers without its surroundings: Raft (go.etcd.io/raft), the log on the
// disk (package wal) and the state machine (package replicas) put together. It has no clock, no network and no goroutine:
// the caller ticks it, hands it the messages of others, and does what [Node.Work] returns. So a test runs five of them on
// one goroutine with time, network and disks of its own.
//
// [Node.Work] keeps Raft's order: what has to be durable is, before the messages that promise it are returned; then
// committed events are applied, in order, and each Result tells the one who proposed it what was decided.
//
// # Membership
//
// The members stand in the log and in snapshots, and change by one voter at a time. A member has a name, which
// addresses its messages, and an identity in Raft, which belongs to one directory.
//
// A node with an empty directory draws a random identity and asks the configured peers whether the group exists. If one
// of them has seen an election, the node waits. It answers the leader's heartbeats to its name with a request to join;
// the leader then removes the name's old identity, adds the new one as a learner, and promotes it when it has caught up.
//
// If all peers are new too, or a majority is and the others stay silent, the node is a founder. It takes the RaftID of
// its name as its identity and begins with an empty snapshot at index 1. An empty majority cannot tell a first start
// from the loss of its disks, so the first leader draws a random lineage, and members of different lineages ignore each
// other: a survivor's log is never overwritten, and [RecoverAlone] can rebuild the group from it.
package node
