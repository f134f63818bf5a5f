package backend

import "skylark/codec"

// QueueOfKey places a message group or a lite topic among n write queues, which are sorted by broker name. It is Lamping and
// Veach's consistent hash, rounded as in Java's proxy, so that both choose the same queue.
func QueueOfKey(key []byte, n int32) (queue int32) {
	for state := uint64(codec.JavaHashBytes(key)); ; {
		state = state*2862933555777941757 + 1
		next := float64(queue+1) / (float64(int32(state>>33)+1) / (1 << 31))
		if next < 0 || next >= float64(n) {
			return queue
		}
		queue = int32(next)
	}
}
