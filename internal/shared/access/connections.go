package access

import (
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/rate"
	"skylark/internal/shared/resperr"
)

// Connection counts a connection against max.connections of each user who works on it. The zero value is ready, and it is
// safe for concurrent use.
type Connection struct {
	last atomic.Pointer[Usage] // one of counted

	mu      sync.Mutex
	counted map[*Usage]bool
	closed  bool
}

// Admit refuses a caller who has as many other connections as the limit allows. A request that a proxy or a broker has
// forwarded was counted there. cmd is nil for gRPC.
func (n *Connection) Admit(c *Caller, cmd *codec.Command) error {
	l, u := c.Limits()
	if l.Connections == 0 || c.forwarded || n.last.Load() == u && u.Connections.Load() <= l.Connections {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.count(u, l.Connections) || sendsRetry(cmd) {
		return nil
	}
	u.RefusedConnections.Add(1)
	return resperr.Newf(codec.RespSystemBusy, "%suser %s may have %d connections to this server (%s)", rate.Remark, c.name,
		l.Connections, rate.Connections)
}

func sendsRetry(cmd *codec.Command) bool {
	if cmd == nil || cmd.Code != codec.ReqSendMessage && cmd.Code != codec.ReqSendMessageV2 {
		return false
	}
	var h codec.SendMessageHeader
	return h.Decode(cmd) == nil && IsRetry(&h)
}

// count reports whether the connection is within the limit. After the limit was lowered, it takes just enough out.
func (n *Connection) count(u *Usage, limit int64) bool {
	for {
		switch have := u.Connections.Load(); {
		case n.counted[u] && have <= limit:
			n.last.Store(u)
			return true
		case n.counted[u]:
			if u.Connections.CompareAndSwap(have, have-1) {
				delete(n.counted, u)
				n.last.Store(nil)
				return false
			}
		case have >= limit:
			return false
		case u.Connections.CompareAndSwap(have, have+1):
			if n.counted == nil {
				n.counted = map[*Usage]bool{}
			}
			n.counted[u] = true
		}
	}
}

// Close ends the counting.
func (n *Connection) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for u := range n.counted {
		u.Connections.Add(-1)
	}
	n.counted, n.closed = nil, true
}
