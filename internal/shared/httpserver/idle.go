package httpserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
)

// connections keeps a place free for the next client, so that idle or stalled ones cannot shut a probe out.
type connections struct {
	mu     sync.Mutex
	open   int        // with those that were closed here, until the server reports that
	idle   []net.Conn // without a whole request header, the longest first
	active []net.Conn // with one, the oldest first
	newest net.Conn   // is spared until it has been served
}

// changed is http.Server.ConnState.
func (cs *connections) changed(c net.Conn, state http.ConnState) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	switch listed := cs.forget(c); {
	case state == http.StateNew:
		cs.open++
		cs.idle, cs.newest = append(cs.idle, c), c
	case state == http.StateClosed, state == http.StateHijacked:
		cs.open--
	case !listed: // it was closed here, and closing it again would free no place
	case state == http.StateActive:
		cs.active = append(cs.active, c)
	default:
		if cs.idle = append(cs.idle, c); c == cs.newest {
			cs.newest = nil
		}
	}
	for len(cs.idle)+len(cs.active) >= maxConnections {
		victim := cs.victim()
		if victim == nil {
			return
		}
		cs.forget(victim)
		if secure, ok := victim.(*tls.Conn); ok { // its Close would wait to send an alert
			victim = secure.NetConn()
		}
		_ = victim.Close() // the server reports it as closed
	}
}

// victim returns the connection that has been idle longest, or else the one with the newest request, which spares the work
// that began before a flood. It returns nil while too many handlers of closed connections still run.
func (cs *connections) victim() net.Conn {
	for _, c := range cs.idle {
		if c != cs.newest {
			return c
		}
	}
	for _, c := range slices.Backward(cs.active) {
		if c != cs.newest && cs.open < 2*maxConnections {
			return c
		}
	}
	return nil
}

// forget reports whether c was listed.
func (cs *connections) forget(c net.Conn) bool {
	before, is := len(cs.idle)+len(cs.active), func(other net.Conn) bool { return other == c }
	cs.idle, cs.active = slices.DeleteFunc(cs.idle, is), slices.DeleteFunc(cs.active, is)
	return len(cs.idle)+len(cs.active) < before
}
