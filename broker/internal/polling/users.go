package polling

import (
	"context"
	"fmt"
	"time"

	"skylark/broker/internal/registry"
	"skylark/internal/shared/insight"
	"skylark/internal/slowlock"
)

// userSyncPause is how long a master that keeps no replicated users, such as Java's, is left alone.
const userSyncPause = 30 * time.Second

// userSync is the outcome of the last copy of the users.
type userSync struct {
	mu          slowlock.Mutex
	master      string
	problem     string
	pausedUntil time.Time
}

// CopyUsers copies the master's users and policies if they have changed. It returns false if that failed.
func (m *Member) CopyUsers(ctx context.Context) bool {
	if !m.o.Access.HasUsers() || m.o.Access.Credentials().AccessKey == "" {
		return true
	}
	s, master := &m.userSync, m.o.Master()
	s.mu.Lock()
	defer s.mu.Unlock()
	if master == "" || master == s.master && m.o.Clock.Now().Before(s.pausedUntil) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, registry.QueryTimeout)
	defer cancel()
	err := m.o.Access.Sync(ctx, m.o.Registrar.GroupClient(), master)
	if err != nil && err.Error() != s.problem {
		m.o.Log.Warn("users and policies are not copied from the master", "remote", master, "error", err)
	}
	s.master, s.problem, s.pausedUntil = master, fmt.Sprint(err), time.Time{}
	if insight.IsUnsupported(err) {
		s.pausedUntil = m.o.Clock.Now().Add(userSyncPause)
		return true
	}
	return err == nil
}
