package cluster

import (
	"time"

	"skylark/client"
)

// askControllerDelay merges calls of AskController, so that strangers cannot flood the controllers through this broker.
const askControllerDelay = 20 * time.Millisecond

// AskController has the broker ask soon who is master. It does not wait.
func (node *Node) AskController() {
	if node.controlled == nil || node.askPending.Swap(true) {
		return
	}
	node.o.Clock.AfterFunc(askControllerDelay, func() {
		defer node.askPending.Store(false)
		if m := node.controlled.manager.Load(); m != nil {
			m.LookNow()
		}
	})
}

// isMasterConn reports whether c leads to the master. The same client also connects to name servers and to other groups.
func (node *Node) isMasterConn(c *client.Conn) bool {
	master := node.master()
	if master == "" {
		return false
	}
	conn, err := node.o.Registrar.Client().Conn(node.o.Registrar.Context(), master)
	return err == nil && conn == c
}
