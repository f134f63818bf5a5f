package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/resperr"
	"skylark/internal/shared/servertls"
	"skylark/internal/socket"
	"skylark/internal/wording"
	"skylark/reactor/rpc"
)

const (
	// maxUnsentBytes bounds what waits behind a write that is under way.
	maxUnsentBytes = 32 << 20
	// maxAbandoned calls that the broker has never answered end a link.
	maxAbandoned = 4096
	// expiryStep is the least time between two searches for calls that have timed out.
	expiryStep = 250 * time.Millisecond
)

// link is one connection of a lane.
//
// A request keeps its client's opaque unless that is in use, so that most responses can be passed on as they are.
type link struct {
	lane      *lane
	addr      string
	to        protocol.Addressing
	sock      *socket.Socket
	ended     atomic.Bool
	flushDue  atomic.Bool  // a goroutine is about to flush
	callbacks atomic.Int32 // requests of the broker that are in progress
	in        linkReader

	mu        sync.Mutex
	signer    access.Signer
	calls     map[int32]call
	abandoned map[int32]bool // timed out; a late response must not be taken for that of another request
	spare     int32          // the last opaque that the proxy has chosen
	timer     *time.Timer
	timerAt   time.Duration // 0 unless it is armed
	unsent    *buffer       // whole frames, or nil
	writing   bool
	room      sync.Cond // unsent has been taken
	err       error     // why it has ended
}

// call is a request that a broker has yet to answer.
type call struct {
	ticket
	done     func(*codec.Command, error) // nil means that the response is for the ticket's client
	deadline time.Duration               // by uptime
}

var started = time.Now()

// uptime is a monotonic clock that fits into a word.
func uptime() time.Duration { return time.Since(started) }

func (l *lane) dial(name, addr string) (*link, error) {
	s := l.session
	conn, life, err := s.cluster.Dial(s.ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	k := &link{lane: l, addr: addr, to: protocol.To(name), calls: map[int32]call{},
		signer: s.cluster.Access.NewSigner(servertls.TakesTokens(conn)), abandoned: map[int32]bool{}, spare: math.MinInt32}
	k.sock, k.room.L = socket.New(conn, s.server.loops != nil), &k.mu
	go func() {
		defer context.AfterFunc(s.ctx, func() { k.close(s.ctx.Err()) })()
		defer context.AfterFunc(life, func() {
			k.sock.DiscardAtClose() // it would reach the broker long after its client has sent it elsewhere
			k.close(errReplaced)
		})()
		k.close(k.read())
	}()
	return k, nil
}

var (
	errReplaced   = errors.New("the broker has been replaced")
	errUnanswered = errors.New("too many requests were never answered")
)

// add queues a request for the next flush. Unless it fails, the call is ended exactly once.
func (k *link) add(cmd *codec.Command, c *call) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.calls) >= client.DefaultMaxPending {
		return client.ErrTooManyCalls
	} else if k.err != nil {
		return k.err
	}
	opaque := cmd.Opaque
	for k.inUse(opaque) {
		k.spare++
		opaque = k.spare
	}
	k.calls[opaque] = *c
	k.arm(c.deadline)
	flag := cmd.Flag & wording.Flag
	if cmd.IsOneway() {
		flag = codec.FlagRelayedOneway
	}
	k.queueRequest(cmd, c.caller, opaque, flag)
	return nil
}

func (k *link) inUse(opaque int32) bool {
	_, open := k.calls[opaque]
	return open || k.abandoned[opaque]
}

// addOneway is add for a request without a response.
func (k *link) addOneway(r *request) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err == nil {
		k.spare++
		k.queueRequest(r.cmd, r.caller, k.spare, codec.FlagOneway)
	}
	return k.err
}

// queueRequest keeps the client's header encoding, so that the broker reads the values that the client signed. It needs mu.
func (k *link) queueRequest(cmd *codec.Command, caller *access.Caller, opaque, flag int32) {
	out := *cmd
	if out.Opaque, out.Flag = opaque, flag; out.Code > math.MaxInt16 {
		out.Type = codec.SerializeJSON
	}
	k.to.Apply(&out)
	k.unsent = k.unsent.orNew()
	k.unsent.b = k.signer.Append(k.unsent.b, caller, out)
}

// congested reports whether a request should wait in awaitRoom.
func (k *link) congested() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unsent.len() > maxUnsentBytes
}

// awaitRoom lasts no longer than a write.
func (k *link) awaitRoom() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for k.unsent.len() > maxUnsentBytes && k.err == nil {
		k.room.Wait()
	}
}

// FinishTurn implements rpc.Finisher.
func (k *link) FinishTurn(*rpc.Turn) { k.flush() }

// flush writes what is queued. It does not wait: a goroutine takes over what the socket refuses, or others add meanwhile.
func (k *link) flush() {
	sealed := k.nextWrite(false)
	if sealed == nil {
		return
	}
	rest := k.sock.TrySend(sealed.b)
	if len(rest) == 0 {
		sealed.free()
		if sealed = k.nextWrite(true); sealed == nil {
			return
		}
		rest = sealed.b
	}
	go k.writeOn(sealed, rest)
}

func (k *link) writeOn(sealed *buffer, rest []byte) {
	for {
		if rest = k.sock.TrySend(rest); len(rest) > 0 {
			if err := k.sock.Send(rest, client.DefaultWriteTimeout); err != nil {
				k.close(err)
			}
		}
		sealed.free()
		if sealed = k.nextWrite(true); sealed == nil {
			return
		}
		rest = sealed.b
	}
}

// nextWrite returns the next bytes for the socket. The caller is the only writer from then until it gets nil.
func (k *link) nextWrite(isWriter bool) *buffer {
	k.mu.Lock()
	var frames *buffer
	if k.err == nil && k.writing == isWriter {
		frames, k.unsent, k.writing = k.unsent, nil, k.unsent != nil
		k.room.Broadcast()
	}
	k.mu.Unlock()
	if frames == nil || !k.sock.Encrypted() {
		return frames
	}
	defer frames.free()
	var err error
	sealed := newBuffer()
	if sealed.b, err = k.sock.Seal(sealed.b, frames.b); err != nil {
		go k.close(err)
		return nil
	}
	return sealed
}

// take removes the call that a response belongs to.
func (k *link) take(opaque int32) (c call, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if c, ok = k.calls[opaque]; ok {
		delete(k.calls, opaque)
	} else {
		delete(k.abandoned, opaque)
	}
	return c, ok
}

// end gives a call its result. resp must be a copy.
func (k *link) end(c call, resp *codec.Command, err error) {
	if resp != nil && resp.Code == codec.RespSubscriptionNotExist {
		k.lane.current.CompareAndSwap(k, nil) // the next request repeats the heartbeat
	}
	if c.done != nil {
		c.done(resp, err)
	} else {
		c.answered(k.lane.broker, resp, err)
	}
}

// arm has expire run at a deadline or earlier. It needs mu.
func (k *link) arm(deadline time.Duration) {
	if k.timerAt != 0 && k.timerAt <= deadline {
		return
	}
	if k.timerAt = deadline; k.timer == nil {
		k.timer = time.AfterFunc(deadline-uptime(), k.expire)
	} else {
		k.timer.Reset(deadline - uptime())
	}
}

// expire fails the calls that have timed out.
func (k *link) expire() {
	var due []call
	now := uptime()
	k.mu.Lock()
	k.timerAt = 0
	for opaque, c := range k.calls {
		if c.deadline > now {
			k.arm(max(c.deadline, now+expiryStep))
			continue
		}
		delete(k.calls, opaque)
		due, k.abandoned[opaque] = append(due, c), true
	}
	if len(k.calls) == 0 {
		k.calls = map[int32]call{} // a map keeps the size of its largest burst
	}
	full := len(k.abandoned) > maxAbandoned
	k.mu.Unlock()
	for _, c := range due {
		k.end(c, nil, resperr.Newf(codec.RespServiceNotAvailable, "broker %s did not answer in time", k.lane.broker))
	}
	if full {
		k.sock.DiscardAtClose()
		k.close(errUnanswered)
	}
}

// close ends the connection and its calls.
func (k *link) close(why error) {
	k.mu.Lock()
	k.err = cmp.Or(k.err, fmt.Errorf("%w: %s: %w", client.ErrClosed, k.addr, why))
	calls, err := k.calls, k.err
	if k.calls, k.unsent = nil, nil; k.timer != nil {
		k.timer.Stop()
	}
	k.ended.Store(true)
	k.room.Broadcast()
	k.mu.Unlock()
	_ = k.sock.Close() // it may be closed already
	for _, opaque := range slices.Sorted(maps.Keys(calls)) {
		k.end(calls[opaque], nil, err)
	}
}
