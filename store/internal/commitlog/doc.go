// Package commitlog is the log of all records: append, flush and group commit, the copy on a slave, and walks over it.
// It knows queues only as the counters of their offsets.
//
// The writer holds the put lock and may be an event loop, so it must meet no page fault and no system call. Helpers make the
// next file and the next pages ready.
//
// # Alternatives that are slower or unsafe
//
//   - Group commit on io_uring hands fsync to a kernel worker, which costs more CPU than a goroutine in the call. RWF_DSYNC
//     wins with single records and loses with groups. fdatasync would also write the pages populated ahead, which msync of a
//     range does not. sync_file_range is not durable. With O_DIRECT readers would fetch the last page from the disk.
//   - With SYNC_FLUSH, zeros are written ahead through a mapping. Large writes make large folios, which each flush would
//     write whole.
//   - Deleted files are not recycled. They would have to be zeroed on the disk, because Java's recovery does not compare a
//     record's offset with its position, and that costs more than new pages.
//   - Huge pages for the write buffers gain nothing.
package commitlog
