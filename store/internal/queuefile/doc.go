// Package queuefile keeps ConsumeQueues in Java's files: consumequeue, batchconsumequeue and consumequeue_ext.
package queuefile
