// Package queue is the border between the store and its ConsumeQueues: the interfaces Store and Queue, their entries,
// and the check of an entry against its record. Package queuefile implements it.
package queue
