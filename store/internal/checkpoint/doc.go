// Package checkpoint has the small files that say how far a store is durable and who uses it: checkpoint,
// logCheckpoint, queueCheckpoint, lock and abort.
package checkpoint
