package ops

import (
	"context"
	"slices"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// switchTime is what a hand-over may take besides the waiting for the replica.
const switchTime = 20 * time.Second

// Handover moves a master's role to another replica, drains the master, or undoes a drain.
// It has the fields of admin.Options.
type Handover struct {
	Broker              string
	Namesrv, Controller []string
	To                  int64
	Wait                time.Duration
	Drain, Force, Undo  bool
	Client              *client.Client
	Say                 func(format string, args ...any)
}

// HandoverResult says what a Handover has done.
type HandoverResult struct {
	Action string     `json:"action"`
	Broker string     `json:"broker"`
	From   string     `json:"from,omitempty"` // the master at the start
	To     *successor `json:"to,omitempty"`
}

// successor is codec.HandoverResponseHeader with names for JSON.
type successor struct {
	MasterBrokerID int64  `json:"brokerId"`
	MasterAddress  string `json:"address"`
	MasterEpoch    int32  `json:"epoch"`
	CaughtUpMillis int64  `json:"caughtUpMillis"`
	HeldMillis     int64  `json:"heldMillis"`
	HeldRequests   int64  `json:"heldRequests"`
	ForwardMillis  int64  `json:"forwardMillis"`
}

// Run reports its progress through Say.
func (o *Handover) Run(ctx context.Context) (*HandoverResult, error) {
	if o.Undo {
		return &HandoverResult{Action: "undo", Broker: o.Broker}, o.undo(ctx)
	}
	addr, err := o.findMaster(ctx)
	if err != nil {
		return nil, err
	}
	o.Say("master of %s: %s", o.Broker, addr)
	if o.Drain {
		return &HandoverResult{Action: "drain", Broker: o.Broker, From: addr}, o.drain(ctx, addr)
	}
	h := new(codec.HandoverResponseHeader)
	return &HandoverResult{Action: "handover", Broker: o.Broker, From: addr, To: (*successor)(h)}, o.handOver(ctx, addr, h)
}

// handOver asks the master to give its role away, and reads its response into h.
func (o *Handover) handOver(ctx context.Context, addr string, h *codec.HandoverResponseHeader) error {
	ctx, cancel := context.WithTimeout(ctx, o.Wait+switchTime)
	defer cancel()
	req := Request(codec.ReqHandover, &codec.HandoverRequestHeader{To: o.To, WaitMillis: o.Wait.Milliseconds()})
	answer, err := o.Client.Do(ctx, addr, req)
	if insight.IsUnsupported(err) {
		return errorf("admin: the master at %s is no Skylark: it can only be switched at once (mqadmin electMaster), which "+
			"sends that are under way notice", addr)
	}
	if err != nil {
		return errorf("admin: %w", err)
	}
	if err := codec.DecodeHeader(answer, h); err != nil {
		return errorf("admin: %w", err)
	}
	o.Say("new master: %d at %s, epoch %d", h.MasterBrokerID, h.MasterAddress, h.MasterEpoch)
	if h.HeldRequests == 0 {
		o.Say("the switch took %d ms, and no request had to wait; the replica had caught up after %d ms", h.HeldMillis,
			h.CaughtUpMillis)
	} else {
		o.Say("requests waited for %d ms, %d of them; the replica had caught up after %d ms", h.HeldMillis, h.HeldRequests,
			h.CaughtUpMillis)
	}
	o.Say("%s is a slave now. For %v it passes on what clients still send to it; clients look for the new address every 30 s, "+
		"so do not stop it before.", addr, time.Duration(h.ForwardMillis)*time.Millisecond)
	return nil
}

// findMaster asks name servers or controllers.
func (o *Handover) findMaster(ctx context.Context) (string, error) {
	if len(o.Controller) == 0 {
		info, err := client.NewNameServers(o.Client, o.Namesrv).ClusterInfo(ctx)
		if err != nil {
			return "", errorf("admin: name servers: %w", err)
		}
		if addr := client.Masters(info)[o.Broker]; addr != "" {
			return addr, nil
		}
		return "", errorf("admin: the name servers know no master of %s", o.Broker)
	}
	return (&Controllers{o.Client, slices.Clone(o.Controller)}).master(ctx, o.Broker)
}
