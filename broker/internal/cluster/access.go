package cluster

import (
	"context"
	"fmt"
	"time"

	"skylark/broker/internal/registry"
	"skylark/client"
	"skylark/codec"
)

const (
	// askControllerDelay merges calls of AskController, so that strangers cannot flood the controllers through this broker.
	askControllerDelay = 20 * time.Millisecond
	// userSyncPause is how long a master that keeps no replicated users, such as Java's, is left alone.
	userSyncPause = 30 * time.Second
)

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

// userSync is the outcome of the last copy of the users.
type userSync struct {
	mu          slowMutex
	master      string
	problem     string
	pausedUntil time.Time
}

// syncUsers copies the master's users and policies if they have changed. It returns false if that failed.
func (node *Node) syncUsers(ctx context.Context) bool {
	if !node.o.Access.HasUsers() || node.o.Access.Credentials().AccessKey == "" {
		return true
	}
	s, master := &node.userSync, node.master()
	s.mu.Lock()
	defer s.mu.Unlock()
	if master == "" || master == s.master && node.o.Clock.Now().Before(s.pausedUntil) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, registry.QueryTimeout)
	defer cancel()
	err := node.o.Access.Sync(ctx, node.o.Registrar.Client(), master)
	if err != nil && err.Error() != s.problem {
		node.o.Log.Warn("users and policies are not copied from the master", "remote", master, "error", err)
	}
	s.master, s.problem, s.pausedUntil = master, fmt.Sprint(err), time.Time{}
	if client.IsResponse(err, codec.RespRequestCodeNotSupported) {
		s.pausedUntil = node.o.Clock.Now().Add(userSyncPause)
		return true
	}
	return err == nil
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
