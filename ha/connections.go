package ha

import (
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// connections are those of a master with its slaves. They are copied on change: who wakes them takes no lock. Changes are
// made under the lock of the service.
type connections[C interface {
	comparable
	wake()
	begun() bool
	close(why error)
}] struct {
	log MasterLog
	all atomic.Pointer[[]C]
}

// list is not to be changed.
func (t *connections[C]) list() []C {
	if all := t.all.Load(); all != nil {
		return *all
	}
	return nil
}

func (t *connections[C]) add(c C) {
	all := append(slices.Clone(t.list()), c)
	t.all.Store(&all)
	if len(all) == 1 {
		t.log.WatchLog(t.grew)
	}
}

// remove forgets a connection that ended.
func (t *connections[C]) remove(c C) {
	before := t.list()
	all := slices.DeleteFunc(slices.Clone(before), func(x C) bool { return x == c })
	t.all.Store(&all)
	if len(before) > 0 && len(all) == 0 {
		t.log.WatchLog(nil)
	}
}

// makeRoom closes the oldest connection that has not asked for the log, if all places are taken. Otherwise silent peers
// would keep the slaves out. The caller does not hold the lock of the service.
func (t *connections[C]) makeRoom() {
	if all := t.list(); len(all) >= MaxSlaves {
		if i := slices.IndexFunc(all, func(c C) bool { return !c.begun() }); i >= 0 {
			all[i].close(errDisplaced)
		}
	}
}

// grew has the new bytes sent.
func (t *connections[C]) grew() {
	for _, c := range t.list() {
		c.wake()
	}
}

// acceptSlaves gives connections to add until the listener is closed.
func acceptSlaves(l net.Listener, log *slog.Logger, add func(net.Conn)) {
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // as a rule clients have used up the descriptors, which passes
			log.Error("cannot accept a slave", "err", err)
			time.Sleep(redialInterval)
		default:
			add(conn)
		}
	}
}
