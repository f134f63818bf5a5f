package ha

import (
	"errors"
	"fmt"
	"sync/atomic"

	"skylark/store"
)

var errStalledFlush = errors.New("ha: the log was not flushed within syncFlushTimeout")

// switchClient is a slave's connection to its master (Java AutoSwitchHAClient).
type switchClient struct {
	slaveShell
	log       SwitchLog
	consumers dispatcher
	f         *SwitchFollower
	// confirmed receives the master's confirm offset.
	confirmed  func(store.PhyOffset)
	awaitFlush func(store.PhyOffset) store.PutStatus // nil without SYNC_FLUSH
	witness    *witness
	stalled    atomic.Bool // giveUpLink was called

	id     int64           // of this replica; under mu
	remote string          // of the connection; this and told are the goroutine's own
	told   store.PhyOffset // of confirmed, last
}

func startSwitchClient(o *SwitchOptions, id int64, address string, confirmed func(store.PhyOffset),
	w *witness) *switchClient {
	c := &switchClient{log: o.Log, f: NewSwitchFollower(o.Log, o.Epochs, o.Slog), confirmed: confirmed,
		consumers: dispatcherOf(o.Log), id: id, awaitFlush: o.AwaitFlush, witness: w}
	c.setUp(ClientOptions{Log: o.Log, Clock: o.Clock, Slog: o.Slog, Live: o.Live, Dial: o.Dial, MasterRange: o.MasterRange}, c)
	c.address, c.f.mark = address, markOf(o.BrokerName)
	c.Start()
	return c
}

// setMaster says who this replica is and where the master's HA port is. anew also ends a connection to the same address.
func (c *switchClient) setMaster(id int64, address string, anew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	anew = anew || c.id != id
	c.id = id
	c.move(address, anew)
}

func (c *switchClient) begin(nowMillis int64, known *Range) ([]byte, error) {
	if _, err := c.log.CutTail(); err != nil { // the log ends where readers see it end, with a whole record
		return nil, err
	}
	c.mu.Lock()
	id := c.id // with another one from here on the connection is closed
	c.mu.Unlock()
	live := c.o.Live()
	return c.f.Begin(nowMillis, id, live.SyncFromLastFile, live.AsyncLearner, known), nil
}

func (c *switchClient) begun(address string) {
	c.remote = address
	c.state.Store(int32(ClientHandshake))
}

// received takes bytes of the master and shows consumers what it confirms.
func (c *switchClient) received(b []byte, nowMillis int64) error {
	if err := c.store(b, nowMillis); err != nil {
		return err
	}
	if c.f.Shaken() && c.State() != ClientTransfer {
		c.failing = ""
		c.state.Store(int32(ClientTransfer))
		c.o.Slog.Info("connected with the master", "remote", c.remote, "end", c.o.Log.MaxPhyOffset())
	}
	if confirmed := c.f.Confirmed(); confirmed != c.told {
		c.told = confirmed
		c.confirmed(confirmed)
	}
	return nil
}

// store appends the frames of one read. If the report will wait for the disk, they share one flush.
func (c *switchClient) store(b []byte, nowMillis int64) (err error) {
	log, ok := c.log.(*store.MessageStore)
	if !ok || c.awaitFlush == nil || c.o.Live().Majority <= 1 {
		return c.f.Received(b, nowMillis)
	}
	log.FlushAfter(func() { err = c.f.Received(b, nowMillis) }, c.giveUpLink)
	if err == nil && c.stalled.Swap(false) {
		return errStalledFlush
	}
	return err
}

// giveUpLink ends the connection while its goroutine hangs with the disk. Otherwise the replica would seem current.
func (c *switchClient) giveUpLink() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stalled.Store(true)
	c.state.Store(int32(ClientReady))
	if c.conn != nil {
		_ = c.conn.Close()
	}
}

// due returns the next report. In quorum mode with SYNC_FLUSH it first waits for the disk, so that one flush
// covers all that has arrived since the last report.
func (c *switchClient) due(nowMillis, heartbeatMillis int64) (frame []byte, ok bool, err error) {
	if !c.f.Shaken() {
		return nil, false, nil
	}
	have := c.f.f.check
	if c.awaitFlush != nil && c.o.Live().Majority > 1 && (c.f.f.stored || c.log.MaxPhyOffset() > 0) {
		if status := c.awaitFlush(have); status != store.PutOK {
			return nil, false, fmt.Errorf("ha: the log is not flushed up to %d: %v", have, status)
		}
	}
	if have >= c.f.masterEnd {
		c.witness.caughtUp()
	}
	frame, ok = c.f.Due(nowMillis, heartbeatMillis)
	return frame, ok, nil
}

// dispatch comes between a report and the next read.
func (c *switchClient) dispatch() {
	c.consumers.Dispatch()
	if log, ok := c.log.(*store.MessageStore); ok && c.awaitFlush != nil && c.o.Live().Majority > 1 {
		log.AwaitFlushTurn()
	}
}

// nextReport is when the master has been silent for too long, before the handshake: there is nothing to report then.
func (c *switchClient) nextReport(live *Live) int64 {
	if !c.f.Shaken() {
		return c.f.f.readAt + live.HousekeepingInterval.Milliseconds() + 1
	}
	return c.f.NextReport(live.HeartbeatInterval.Milliseconds())
}

func (c *switchClient) expired(nowMillis, housekeepingMillis int64) bool {
	return c.f.Expired(nowMillis, housekeepingMillis)
}
