// Package queuetable implements queue.Store on a queue.Backend. A queue at rest is some 230 bytes of memory, with no
// mapping, no descriptor and no periodic work.
//
// # Few queues
//
// Up to Settings.FewQueues, a start checks each queue against its mark and the log, and queues in files are written through
// a mapping of their last file.
//
// # Many queues
//
// Above that number, always with Pebble, and once the kernel has refused a mapping, new entries are buffered: they are read
// from memory until a flush writes them in batches. The log is flushed first, so whatever a crash leaves behind a queue's
// mark is written again, identically, from the log. A start with many queues therefore takes the marks as they are and
// reads no queue. Damage is left to reads and the scrubber.
//
// # Locks
//
// Table.writeMu, Table.ioMu, the put lock, Table.createMu; strip.mu and cache.mu are leaves.
package queuetable
