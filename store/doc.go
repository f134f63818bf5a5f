// Package store keeps messages in the files of Java's RocketMQ broker: a directory that a Java 5.3 broker wrote can be
// opened, used, and given back. Java ignores the files marked "ours"; key-value queues must be converted first.
//
// This package is the API, the paths of a put and a read, and the dispatch. Each file format has a package below internal/,
// and each imports only those before it:
//
//	base → mapped, record, checkpoint → commitlog → queue → queuefile, queuekv, queuetable, index, retention →
//	archive, recovery → store
//
// They export no locks or atomics.
//
// # Files
//
//	lock                                 locked while a broker runs; content "LOCK" or "Lock", of Java's "lock"
//	abort                                exists while a broker runs; process id in decimal, and a newline
//	checkpoint                           4096 bytes: store times up to which files are flushed (checkpoint.Store)
//	commitlog/<20 digits>                records one behind the other (codec.ParseRecord), a blank record at the end of
//	                                     each file; the name is the offset of the first byte
//	consumequeue/<topic>/<id>/<20 digits>  20 bytes for each message of a queue (queue.Ref)
//	batchconsumequeue/<topic>/<id>/<20 digits>  46 bytes for each record of a queue of the kind BatchCQ (queue.Entry)
//	consumequeue_ext/<topic>/<id>/<20 digits>  20 bytes and filter bits for each entry (queue.Unit); EnableConsumeQueueExt
//	index/<17 digits>                    hash chains from keys to records (package index); the name is a local time
//	queueCheckpoint                      ours: what queues and index hold for sure (checkpoint.QueueMarks)
//	timerwheel, timerlog/                timer messages, see package timer
//	consumequeue_kv/                     ours: all queues, in place of their files (package queuekv); KeyValueQueues
//	queueDeletions                       ours: topics deleted since a large queueCheckpoint was written
//	consumequeue_deleted/                ours: queues on their way out
//	logCheckpoint                        ours: how far log and queues are durable (checkpoint.LogMark)
//	queueEnds.lost                       ours: lost records that may be the last of a queue (package recovery)
//	compacted/, tiered.used              ours: compacted and tiered messages (package archive)
//	compacted.used                       ours: compacted/ must have its marker (package archive)
//	tiered.stamp, compacted.stamp        ours: the least stamp that an archive's directory must have (package archive)
//	tiered.inventory, compacted.lost     ours: the segments that reads must not pass over (package archive)
//	archiveInventory                     ours: the local archive of a replica when it was last complete (package archive)
//	logGap                               ours: what a replica lacks because its log began late (package archive)
//	javaLog.json                         ours: where the log ended when Java last left it (package archive)
//	diverged-<offset>-<ms>/              ours: what a slave had and its master had not
//	recovery/<20 digits>.cut, .damaged   ours: what was removed from the log or overwritten in it
//
// # Durability
//
// A record is stored when it is in the mapping of its file: a crash of the process cannot take it. With a transient store
// pool (TransientStorePoolEnable) it is in a write buffer first, and readers see it after its commit. It survives a power
// cut once it is flushed: with SYNC_FLUSH that is before Durable says so (and before consumers see it), with ASYNC_FLUSH
// within FlushCommitLogThoroughInterval. A flush that fails makes the store read-only and is never repeated. Queues and
// index are built from the log, behind it, and rebuilt from it when they are lost.
//
// # Damage
//
// An audit finds it, by reading only. Recovery runs one over the end of the log, the scrubber and Offline over all of it,
// and a read around an entry that disagrees with its record. A damaged record becomes a tombstone until a replica supplies
// it. See docs/manual/durability.md.
//
// # Goroutines
//
//	AllocateMappedFileService  makes the next log file
//	PopulateAheadService       faults pages in ahead of the writer
//	commitRealTimeService      write buffers → log files, with a pool and ASYNC_FLUSH
//	GroupCommitService or FlushRealTimeService   flush the log; the first commits as well
//	reputMessageService        log → ConsumeQueues, then Listener.Arrived; callers of Dispatch do the same
//	index.Service              log → IndexFiles, behind the queues
//	flushConsumeQueueService, checkpoint.Service   flush the queues and the checkpoint
//	mapped.ReadAheadService    reads cold parts of the log ahead of consumers
//	archive.Archive            compacts, or uploads to the tier
//	recovery.Scrubber          checks and repairs the whole store, slowly
//	retention.Service          retention and disk watch, every CleanResourceInterval
//
// All but the last three sleep while the store is idle. docs/internals/locks.md has the order of the locks.
//
// The store's files go through internal/vfs, and the time is read from internal/clock.
package store
