// Package queuefile keeps queues in Java's files: a directory for each queue, with sparse files of one length that are
// named by the position of their first byte. A file is open only while it is read, written or synced.
package queuefile
