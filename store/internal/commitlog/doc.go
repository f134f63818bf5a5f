// Package commitlog is the log of all records: append, flush and group commit, the copy on a slave, and walks over it.
// It knows queues only as the counters of their offsets.
package commitlog
