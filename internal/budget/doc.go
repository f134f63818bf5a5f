// Package budget bounds the memory that all connections of a process hold together.
//
// Every connection has an Account. It holds four kinds of memory, and each kind has its own remedy for a shortage:
//
//	kind       what it is                             share   when it runs short
//	reserved   large frames that are still arriving   1/3     the connection is not read until there is room
//	queued     requests that wait to be served        1/2     the request is refused; reserved bytes count in this share
//	buffered   other input, and unwritten output      1/4     the connections that have stalled longest are closed
//	parked     long polls                             1/4     the connections with the most are closed
//
// Buffered and parked memory may exceed their shares while the total is below three quarters of the limit. Above that
// mark a goroutine closes connections. The last quarter covers the time that they need to end; if it fills up too, a
// connection whose buffers grow is closed at once.
//
// A large frame reserves its whole length. If frames took memory as their bytes arrived, many healthy senders could
// fill the budget with halves of frames, and none could finish. A sender loses its reservation and its connection only
// if it stalls while others wait.
//
// Ranges of mapped files cost only their descriptors: the bytes are in the page cache. A request that is read, served
// and answered in one turn of an event loop does not touch the budget.
package budget
