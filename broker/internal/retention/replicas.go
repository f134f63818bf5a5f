package retention

import (
	"math"
	"net"
	"sync"
	"time"

	"skylark/codec"
	"skylark/ha"
)

// slaveGrace is how long a slave that has gone still holds the log, so that it can restart and go on where it was.
const slaveGrace = 10 * time.Minute

// Replicas remembers how far the slaves have confirmed the log. The zero value is ready for use.
type Replicas struct {
	mu   sync.Mutex
	acks map[slaveKey]slaveAck
}

type slaveKey struct {
	host string // the port changes with each connection
	id   int64
}

type slaveAck struct {
	offset codec.PhyOffset
	seen   time.Time
}

// Confirmed returns the end of what the connected slaves and those that left recently all have.
func (r *Replicas) Confirmed(connected []ha.SlaveStatus, now time.Time) codec.PhyOffset {
	r.mu.Lock()
	defer r.mu.Unlock()
	acks, least := map[slaveKey]slaveAck{}, codec.PhyOffset(math.MaxInt64)
	for _, s := range connected {
		host, _, _ := net.SplitHostPort(s.Remote)
		k := slaveKey{host, s.BrokerID}
		if other, ok := acks[k]; !ok || s.Ack < other.offset {
			acks[k], least = slaveAck{s.Ack, now}, min(least, s.Ack)
		}
	}
	for k, gone := range r.acks {
		if _, back := acks[k]; !back && now.Sub(gone.seen) < slaveGrace {
			acks[k], least = gone, min(least, gone.offset)
		}
	}
	r.acks = acks
	return least
}
