// Package horizon decides which messages of a topic are gone although the store still has their records: those that were
// purged, and those that are older than the topic's reserve.time.
//
// Both are a store time. Store times never go back in the log, and a record keeps its own in every replica and archive, so
// that one number holds whatever happens to the queues. Before a mark is set or loaded, the log's time is raised to it. No
// later message can then fall behind it: not after a cut of the log, a step of the clock, or a deletion of the topic.
//
// Marks are saved in a file and shared through state records. The moving horizon of reserve.time is neither; each replica
// derives it from its clock. It becomes a mark when the attribute changes, so a longer time brings nothing back.
package horizon
