package httpserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
)

// connections keeps a place free for the next client, so that idle ones cannot shut a probe out.
type connections struct {
	mu   sync.Mutex
	open int
	idle []net.Conn // without a whole request header, the longest first
}

// changed is http.Server.ConnState. It closes the connection that has been idle longest when all places are taken.
func (cs *connections) changed(c net.Conn, state http.ConnState) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.idle = slices.DeleteFunc(cs.idle, func(other net.Conn) bool { return other == c })
	switch state {
	case http.StateActive:
		return
	case http.StateClosed, http.StateHijacked:
		cs.open--
		return
	case http.StateNew:
		cs.open++
	}
	cs.idle = append(cs.idle, c)
	if oldest := cs.idle[0]; cs.open >= maxConnections && (oldest != c || state == http.StateIdle) {
		cs.idle = slices.Delete(cs.idle, 0, 1)
		if secure, ok := oldest.(*tls.Conn); ok { // its Close would wait to send an alert
			oldest = secure.NetConn()
		}
		_ = oldest.Close() // the server reports it as closed
	}
}
