// Package queuekv keeps all queues in one Pebble database (storeType=defaultRocksDB).
//
// A stream is cut into pages of 256 entries:
//
//	key    part (1) | topic | 0 | queue id (4) | position of the page (8), big-endian
//	value  patches, the oldest first: position in the page (uvarint) | length (uvarint) | bytes
//
// A write is a merge that adds a patch, so it reads nothing. Each batch of changes is ingested as one table. Pebble thus has
// neither a write-ahead log nor unwritten state, and after a failed write the database is simply opened again.
//
// A damaged database counts as empty and is replaced at the next write; the store rebuilds the entries from the log.
package queuekv
