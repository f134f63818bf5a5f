// Package pop hands out messages one by one instead of queue by queue (Java PopMessageProcessor and its kin): whoever
// pops gets messages that are invisible for a time, and acknowledges each by a receipt.
//
// # What is kept where
//
// A pop writes a check point into the revive topic, by way of the timer, so that it comes out when the messages are
// about to become visible again; an ack writes an ack record, due when the check point's time is over. Both are JSON in
// Java's form, so a Java broker goes on where this one ended and the other way round.
//
// This broker does not wait for the timer. Every replica keeps one table of open deliveries (table.go), which it makes by
// applying those records in log order (follow.go) and saves with its position (table_file.go). A receipt that is late, used
// up, of another queue or garbled is refused, where Java answers success and ignores it. When a check point's time is over,
// [ReviveService] puts its open messages into the group's POP retry topic, and acknowledges them.
//
// # Crash safety
//
// A group's offset moves over popped messages when their check point is put. Other moves are recorded as notes
// (note.go). The offsets are saved every few seconds, after the log is flushed; a start after a crash moves them along
// the records since (adopt.go). So an ack that is in the log is never undone. With enablePopBufferMerge some acks are in
// memory only.
//
// # Order
//
// An orderly pop locks its queue (order.go), or with the group attribute order.scope=key only the keys of its messages
// (keyed.go). In both cases the group's offset stays at the oldest unfinished message. Neither
// shares a queue with an orderly puller (locks.go).
//
// # Clock steps
//
// An invisible time passes on the steady clock. Only across a restart or failover does the wall clock count.
//
// # Acting masters
//
// A slave that acts as master serves POP with the help of another broker, see acting.go.
//
// # Deviations
//
// In an orderly queue only the first open message counts as failed, and an acknowledged one comes again only after an
// earlier one of its key. The messages of an inner batch are popped one by one. A message that would be returned more often
// than the group's retryMaxTimes goes to the dead letters; Java's broker leaves that to the clients, and a group that allows
// no retries gets them for ever. Two pops of one queue wait for each other, where Java passes over the queue. An orderly ack
// without any order information is refused; Java commits the offset behind it, over whatever was not acknowledged.
package pop
