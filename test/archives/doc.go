// Package archives tests compaction, tiered storage and several log directories with real processes: the built broker,
// Java's broker, and a MinIO server, which is $MINIO or else `minio` in the PATH. `make archives` runs it.
package archives
