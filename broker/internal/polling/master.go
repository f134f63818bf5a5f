package polling

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/tasks"
	"skylark/client"
	"skylark/codec"
	"skylark/reactor"
)

// Poller is a slave of an earlier release, which must be told to copy the tables.
type Poller struct {
	// Conn is the connection on which it has copied the topics.
	Conn reactor.Conn
	late atomic.Bool // it has missed a change of topics and has not copied them since
}

// Push sends an empty request whose code names a table. It does not wait for a slave that was too slow the last time.
func (m *Member) Push(pollers []*Poller, code int, wait bool) {
	var wg sync.WaitGroup
	for _, p := range pollers {
		req := codec.NewRequest(code)
		if !wait || p.late.Load() {
			_ = m.o.Server.Oneway(p.Conn, req) // a slave that has lost its connection copies the table with the next one
			continue
		}
		wg.Add(1)
		m.o.Server.CallAsync(p.Conn, req, m.o.TopicSyncTimeout, func(resp *codec.Command, err error) {
			defer wg.Done()
			if err == nil {
				err = client.Check(req, resp)
			}
			if err != nil {
				p.late.Store(true)
				m.o.Log.Warn("a slave has not confirmed a change of tables", "remote", p.Conn.RemoteAddr(), "error", err)
			}
		})
	}
	wg.Wait()
}

// AwaitSlaves is called on a master between reading its progress and giving it to a poller. It waits until the slaves on
// the poller's host have the log that the progress refers to.
func (m *Member) AwaitSlaves(poller netip.Addr) error {
	end := m.o.Store.MaxPhyOffset()
	if m.o.Self.IsSlave() || tasks.Await(m.o.Registrar.Context(), m.o.Clock, logWait, func() bool {
		for _, s := range m.o.Slaves() {
			if host, _, _ := net.SplitHostPort(s.Remote); s.Ack < end && host == poller.Unmap().String() {
				return false
			}
		}
		return true
	}) {
		return nil
	}
	return refusal.New(codec.RespSystemBusy, "the slave's log is behind the progress that it asks for")
}
