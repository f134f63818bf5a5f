// Package queue is the border between the store and its ConsumeQueues: the interfaces Store and Queue, their entries,
// and the check of an entry against its record. Package queuetable implements them on a Backend, which is Java's files
// (queuefile) or Pebble (queuekv).
package queue
