// Package archive keeps the messages of queues beyond the life of their log files. A store has up to two archives: one on
// its own disk for compacted topics and long retentions, and one in tiered storage.
// Reads come here only for offsets below the local log.
//
// An archive is a bucket of segments. A segment holds a range of offsets of one queue and never changes. Its name describes
// it, so a listing is all that readers need: the bucket has no manifest that a crash could tear or two brokers could
// fight over. Where ranges overlap, the higher generation counts. Every change is therefore "put a segment, then delete
// those that it hides", and is safe to interrupt. That covers compaction, the merging of small uploads, and a new master
// whose log differs from what the old one uploaded.
//
// Before a log file is deleted, Secure compares the segments that should cover it with the log, and writes what is missing.
// It also removes the segments of deleted topics, because the store forgets a deletion once the log has passed it.
//
// docs/internals/formats.md describes the bytes.
package archive
