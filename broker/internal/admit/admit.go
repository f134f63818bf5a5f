// Package admit decides whether the broker serves a request. Remoting and gRPC both pass its steps, in this order:
//
//	Enter      handover and role, by the request code
//	Limit      flow control
//	Authorize  the caller's rights, with the parsed request
//	Rates      the limits of topic and user, with the validated send
//
// A rule belongs here, or in the service that both protocols call. The protocols only put a refusal into their own words.
package admit

import (
	"cmp"
	"errors"

	"skylark/broker/forward"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/local"
	"skylark/broker/internal/produce"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/retries"
	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/reqtable"
	"skylark/internal/shared/resperr"
	"skylark/reactor/rpc"
)

// Options lists everything that the package uses.
type Options struct {
	Config  *config.Set
	Self    *local.State
	Gate    *forward.Gate
	Retries *retries.Filters
	// Record reads the record of a queue at a log offset. It may wait for the disk.
	Record func(at codec.PhyOffset) (codec.Record, bool)
	// HasExpired is that of consume.Service.
	HasExpired func(at codec.PhyOffset) bool
	// LogStart is the store's MinPhyOffset.
	LogStart func() codec.PhyOffset
	// DeletedBefore is that of the store.
	DeletedBefore func(topic string) codec.PhyOffset
	// ActsAsMaster reports that this slave serves POP in place of its master.
	ActsAsMaster func() bool
	// Standby returns an error if controllers decide the role and this broker does not have the master's state.
	Standby func() error
	// Leads returns an error if this broker is not the master, or may have been replaced.
	Leads func() error
	// Stalled reports that the store takes no messages for the moment.
	Stalled func() bool
}

// Layer applies the rules.
type Layer struct{ o Options }

// New returns a Layer.
func New(o Options) *Layer { return &Layer{o} }

// The refusals of Enter and Limit.
var (
	// ErrMoving means that the request must go to the gate, which holds it for the next master.
	ErrMoving = errors.New("the master role is moving")
	ErrSlave  = refusal.New(codec.RespServiceNotAvailable, "this broker is a slave; connect to the master")
	errBusy   = refusal.New(codec.RespSystemBusy, rpc.RejectRequestRemark)
)

// Admit runs all steps for a caller that may wait. denied is true if the refusal is that of Authorize.
func (l *Layer) Admit(c *access.Caller, code int, args any) (denied bool, err error) {
	if err := cmp.Or(l.Enter(code), l.Limit(code)); err != nil {
		return false, err
	}
	err = l.Authorize(c, code, args, true)
	return err != nil, err
}

// Enter returns ErrMoving, or else the result of Stay.
func (l *Layer) Enter(code int) error {
	if l.o.Gate.On() && forward.Concerns(code) {
		return ErrMoving
	}
	return l.Stay(code)
}

// Stay is Enter for a request that the gate has not taken.
func (l *Layer) Stay(code int) error {
	if l.o.Self.IsSlave() && !l.slaveServes(code) {
		return ErrSlave
	}
	return nil
}

func (l *Layer) slaveServes(code int) bool {
	switch {
	case protocol.Is(code, protocol.Send):
		return l.o.Config.Broker().EnableSlaveActingMaster // then the store refuses, as in Java
	case protocol.Is(code, protocol.Pull):
		return l.o.Config.Broker().SlaveReadEnable
	case protocol.Is(code, protocol.Pop):
		return l.o.ActsAsMaster()
	}
	return !protocol.Is(code, protocol.MasterOnly)
}

// Mirror follows Enter for a request of another cluster's mirror. It keeps one with an old route from taking a former
// master, which may be late or empty, for the whole source. This replica could be the last one that has its messages, so
// the mirror may still pull, and read the list that shows whether a topic was created again.
func (l *Layer) Mirror(code int) error {
	if protocol.Is(code, protocol.Pull) || code == codec.ReqListMirrors || !l.o.Config.Broker().EnableControllerMode {
		return nil
	} else if err := l.o.Leads(); err != nil {
		return refusal.Wrap(codec.RespServiceNotAvailable, err)
	}
	return nil
}

// Progress refuses a change of offsets or locks on a broker that would lose it.
func (l *Layer) Progress() error { return l.o.Standby() }

// PopProgress is Progress for offsets that only pops use, and that only a broker which serves pops may move.
func (l *Layer) PopProgress() error { return cmp.Or(l.Stay(codec.ReqPopMessage), l.Progress()) }

// HasExpired reports whether a consumer may give up the message at a log offset without a retry. Only a master says so,
// because a slave's log may begin later. It may wait for the disk.
func (l *Layer) HasExpired(at codec.PhyOffset) bool {
	return !l.o.Self.IsSlave() && l.o.Standby() == nil && l.o.HasExpired(at)
}

// Limited reports whether Limit can refuse a code.
func Limited(code int) bool { return protocol.Is(code, protocol.Send) }

// Limit refuses a request that would only wait for the store (Java's SendMessageProcessor.rejectRequest).
func (l *Layer) Limit(code int) error {
	if Limited(code) && l.o.Stalled() {
		return errBusy
	}
	return nil
}

// Authorize checks every resource that a request of producers or consumers touches. If it must read a record for that and
// may not wait, it returns refusal.ErrWouldBlock.
func (l *Layer) Authorize(c *access.Caller, code int, args any, mayWait bool) error {
	if c.Unrestricted() {
		return nil
	}
	switch a := args.(type) {
	case *produce.Request:
		return c.Request(code, &a.Header, a.Body)
	case *consume.Pull:
		args = &a.Header
	case *lock.Request:
		args = &body.LockBatchRequestBody{ConsumerGroup: a.Group, MQSet: a.Queues}
	}
	if err := c.Request(code, args, nil); err != nil {
		return err
	}
	if !mayWait && (code == codec.ReqConsumerSendMsgBack || code == codec.ReqEndTransaction) {
		return refusal.ErrWouldBlock
	}
	switch a := args.(type) {
	case *codec.ConsumerSendMsgBackRequestHeader:
		rec, ok := l.o.Record(a.Offset)
		// No queue vouches for the record of a deleted topic, but its send-back stores nothing.
		ok = ok || rec.PhyOffset < l.o.DeletedBefore(string(rec.Topic))
		if ok && l.mayUse(c, &rec, a.Group, reqtable.Sub) {
			return nil
		} else if !ok && l.HasExpired(a.Offset) { // a client would repeat a denied request for ever
			return resperr.Expired(a.Offset)
		} else if !ok && a.Offset < l.o.LogStart() { // the store's own error may name any topic
			return resperr.Unreadable(a.Offset, "an archive or another broker may have the message; try again")
		}
		return c.DenyRecord(a.Offset, "message")
	case *codec.EndTransactionHeader:
		return l.authorizeEnd(c, a.CommitLogOffset, a.TranStateTableOffset)
	case *codec.EndTransactionRequestHeader:
		return l.authorizeEnd(c, a.CommitLogOffset, a.TranStateTableOffset)
	}
	return nil
}
