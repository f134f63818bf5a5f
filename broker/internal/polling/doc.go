// Package polling serves groups in which a member knows no state records: a Java broker, or an earlier release. The slaves
// of such a group copy the master's tables beside the log. This package is Skylark's part in either role, and package slave
// does the copying for it. See "Mixed groups" in docs/manual/ha.md.
//
// Progress that is copied beside the log must not pass the log, so both roles hold it back until the slave has caught up.
//
// Topics reach a slave in three ways:
//
//   - The slave copies the table and the deletions before each replication connection, and periodically.
//   - After a change the master has its Skylark slaves copy them, and waits for that if sends wait for slaves too.
//   - If neither was in time, or the master is Java's, package cluster derives the topic from the queues in the slave's log.
package polling
