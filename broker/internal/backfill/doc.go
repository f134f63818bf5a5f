// Package backfill decides whether a replica is complete, and makes it so. A complete replica has a snapshot of the state
// with the ends of all queues, the log after it, and the archived messages from before that log. Service.Lacks is the one
// predicate for elections, handovers, readiness and metrics. See docs/internals/invariants.md.
//
// The store records a gap before it takes a log that begins late. The snapshot comes through that log. The archive is then
// copied, segment by segment, from any member that has no gap itself. Meanwhile the replica confirms sends like any other.
//
// Members also compare their archives at each start and from time to time, which finds holes that no gap has recorded.
//
// A master that knows none of this, such as RocketMQ's, is asked with the requests of a client instead; see import.go.
package backfill
