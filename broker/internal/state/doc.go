// Package state replicates a broker's tables through its log, so that a replica's state is a function of its confirmed
// log. See docs/manual/ha.md, and docs/internals/replication-formats.md for the bytes.
//
// A master changes its tables first. The Log then gathers the new values of the changed keys into a batch and appends that
// as state records, which are messages of codec.StateTopic. A value is read before its batch is appended, so progress always
// stands behind the records that it passes over. Whoever acknowledges a change waits for the batch with Append.
//
// Every replica, the master too, applies confirmed batches to an image: the encoded entries of all tables. A slave also
// applies them to its tables. The image is what makes changes of role simple:
//
//	Follow   the tables are set to the image, which takes back what a deposed master could not confirm
//	Lead     the tables get the unconfirmed rest of the log, which the new master keeps
//
// A batch may be a snapshot, which replaces the image. A replica without a complete image asks its master to append one.
// Snapshots travel in the log because one that came beside it could be ahead of the log.
//
// The image is saved with its position in a checkpoint file. Java's JSON files are written by the tables, as before. They
// count in place of the checkpoint if another broker has changed them, or an operator has where roles are fixed. A damaged
// checkpoint is rebuilt from the last snapshot in the log. A replica without an image does not lead; see package backfill.
//
// A broker that has never had a Skylark slave is not logging: its tables track no changes, and it writes nothing here.
package state
