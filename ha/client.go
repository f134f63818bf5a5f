package ha

import (
	"encoding/binary"
	"sync/atomic"
)

// HAClient is a slave's connection to its master (Java DefaultHAClient). It connects again after redialInterval, for as long
// as it runs, and follows a change of address at once.
type HAClient struct {
	slaveShell
	f      *follower
	out    [reportBytes]byte
	agreed atomic.Bool
}

// NewHAClient makes a client that does nothing before Start.
func NewHAClient(o ClientOptions) *HAClient {
	c := &HAClient{f: newFollower(o.Log, o.Slog)}
	c.setUp(o, c)
	return c
}

// SetMaster says where the master's HA port is, "" = nowhere for now.
func (c *HAClient) SetMaster(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.move(address, false)
}

func (c *HAClient) begin(nowMillis int64, known *Range) ([]byte, error) {
	c.agreed.Store(false)
	c.f.whole = c.o.Live().WholeLog
	first, err := c.f.begin(nowMillis, known)
	return binary.BigEndian.AppendUint64(c.out[:0], uint64(first)), err
}

func (c *HAClient) begun(address string) {
	c.state.Store(int32(ClientTransfer))
	c.o.Slog.Info("connected with the master", "remote", address, "phyOffset", c.f.reported, "end", c.o.Log.MaxPhyOffset())
}

func (c *HAClient) received(b []byte, nowMillis int64) error {
	c.failing = ""
	err := c.f.received(b, nowMillis)
	c.agreed.Store(err == nil && c.f.check >= c.f.checkTo)
	return err
}

// Agreed reports whether the slave is connected and has found its log to be a copy of the master's.
func (c *HAClient) Agreed() bool { return c.State() == ClientTransfer && c.agreed.Load() }

func (c *HAClient) due(nowMillis, heartbeatMillis int64) ([]byte, bool, error) {
	offset, ok := c.f.report(nowMillis, heartbeatMillis)
	return binary.BigEndian.AppendUint64(c.out[:0], uint64(offset)), ok, nil
}

// dispatch has nothing to do: AppendLog has woken the store's service.
func (c *HAClient) dispatch() {}

func (c *HAClient) nextReport(live *Live) int64 {
	return c.f.nextReport(live.HeartbeatInterval.Milliseconds())
}

func (c *HAClient) expired(nowMillis, housekeepingMillis int64) bool {
	return c.f.expired(nowMillis, housekeepingMillis)
}
