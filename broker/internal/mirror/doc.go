// Package mirror copies topics from a broker of another cluster, as an ordinary client of it. See docs/manual/mirror.md.
//
// # Position
//
// Each copy carries a mark: the number of its mirror and its offset at the source. So the position of a queue is in the
// same record as the last message, and no crash or failover can part them. A read-only queue has the source's offsets, and
// its end is the position. In a queue that also takes other messages, a new master searches backwards for the last mark;
// the table has a recent place at which that search ends.
//
// # Order
//
// Progress at the source means something only together with the messages that it implies: an offset passes a message once
// its retry is written, and a timer is done once its message is in a queue. A survey therefore reads all progress first,
// and then the end of every queue. Its consumer offsets count when retries and waiting messages are copied up to those
// ends, and its progress of the waiting messages counts when everything is.
//
// The ends of a master that has been replaced do not show what is missing. So an elected master proves that it has no
// successor before a promotion begins or ends, and before the source counts as no longer needed. The other steps of a
// switch, and its way back, are changes at the source, which such a master cannot get confirmed either.
//
// # Waiting messages
//
// Delayed, timer and half messages are copied into codec.MirrorTopic, where nothing delivers them. The source does that, and
// the results are copied like any message. Only a forced promotion hands them to this broker's engines.
//
// # Goroutines
//
// On a master, each mirror has a runner: one goroutine that makes surveys and promotions, and a fixed number of workers that
// copy. A queue that has caught up costs no goroutine, only a long poll on the one connection.
package mirror
