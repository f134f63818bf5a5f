// Package horizon decides which messages of a topic are gone although the store still has their records: those that were
// purged, and those that are older than the topic's reserve.time.
//
// Both are a store time and places in the log, which a record has in every replica and archive, whatever happens to the
// queues. No later message falls behind them: not after a step of the clock or a deletion of the topic, since it lies
// further on in the log, and not after a cut of the log, since the marks are lowered to the cut before the log grows again.
//
// Marks are saved in a file and shared through state records. The moving horizon of reserve.time is neither; each replica
// derives it from its clock. It becomes a mark when the attribute changes, so a longer time brings nothing back.
package horizon
