// Package mapped has memory-mapped files and their queues: allocation, residency, read-ahead and write buffers.
// SyncGuard is the one place through which every sync goes, and FileSet reads the same files without mapping them.
package mapped
