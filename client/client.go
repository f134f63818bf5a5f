package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/wording"
)

// Client keeps one connection for each address it has talked to.
type Client struct {
	*pool
	broker string // see For
}

// pool is what a Client shares with those that For returns.
type pool struct {
	o      Options
	ctx    context.Context // of all dials
	cancel context.CancelFunc
	dials  sync.WaitGroup
	mu     sync.Mutex
	slots  map[string]*slot
	closed bool
}

// slot is the connection of one address; Client.mu guards it.
type slot struct {
	conn     *Conn
	dialing  chan struct{} // closed when the dial under way ends; nil when there is none
	dropped  bool
	failed   error
	failedAt time.Time
}

// redialPause keeps callers from hammering an address that just refused.
const redialPause = 100 * time.Millisecond

// minSilence is how long a call must have waited in vain before its connection is given up: one in a hurry says nothing
// about the peer.
const minSilence = 200 * time.Millisecond

// maxIdleSlots bounds the addresses that are remembered without a connection.
const maxIdleSlots = 1024

// New makes a client without connections.
func New(o Options) *Client {
	o.ensureDefaults()
	c := &Client{pool: &pool{o: o, slots: map[string]*slot{}}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// ErrOtherBroker is the error of a call whose address belongs to another broker than the one given to For.
var ErrOtherBroker = errors.New("client: the address belongs to another broker")

// For returns a client with the same connections whose requests are for a broker name. A broker of another name, which
// may have inherited an address, does not carry them out. RocketMQ and releases up to 0.3.0 ignore the name. Requests
// that are made on a Conn do not carry it. Closing either client closes both.
func (c *Client) For(broker string) *Client { return &Client{c.pool, broker} }

// Conn gives the connection to addr (host:port), made if there is none. All who ask meanwhile wait for one
// dial, each as long as its own ctx allows: the dial goes on for the others, at most for ConnectTimeout.
func (c *Client) Conn(ctx context.Context, addr string) (*Conn, error) {
	for {
		conn, dialing, err := c.connOrDial(addr)
		if conn != nil || err != nil {
			return conn, err
		}
		select {
		case <-dialing:
		case <-ctx.Done():
			return nil, wording.Errorf("client: connect to %s: %w", addr, ctx.Err())
		}
	}
}

// connOrDial gives the connection, or the end of the dial to wait for.
func (c *Client) connOrDial(addr string) (*Conn, <-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil, ErrClosed
	}
	s := c.slots[addr]
	if s == nil {
		c.forgetIdle()
		s = &slot{}
		c.slots[addr] = s
	}
	switch {
	case s.conn != nil && s.conn.Err() == nil:
		return s.conn, nil, nil
	case s.dialing != nil:
		return nil, s.dialing, nil
	case s.failed != nil && time.Since(s.failedAt) < redialPause:
		return nil, nil, s.failed
	}
	s.conn, s.dialing = nil, make(chan struct{})
	c.dials.Go(func() { c.dial(s, addr) })
	return nil, s.dialing, nil
}

// forgetIdle makes room among addresses that have no connection; mu is held.
func (c *Client) forgetIdle() {
	if len(c.slots) < maxIdleSlots {
		return
	}
	maps.DeleteFunc(c.slots, func(_ string, s *slot) bool { return s.dialing == nil && (s.conn == nil || s.conn.Err() != nil) })
}

func (c *Client) dial(s *slot, addr string) {
	conn, err := Dial(c.ctx, addr, c.o)
	c.mu.Lock()
	close(s.dialing)
	s.dialing = nil
	unwanted := c.closed || s.dropped
	if unwanted {
		s.failed, s.failedAt = ErrClosed, time.Now()
	} else {
		s.conn, s.failed, s.failedAt = conn, err, time.Now()
	}
	c.mu.Unlock()
	if unwanted && conn != nil {
		_ = conn.Close()
	}
}

// Call sends a request to addr and waits for the answer. If time runs out and nothing at all came from the peer meanwhile,
// the connection is closed (Java clientCloseSocketIfTimeout): its link may be dead without a sign, and the system would
// repeat what was written at ever longer intervals. Other calls that wait on it fail with ErrClosed, the next one dials.
// Oneway requests that have not left are dropped.
func (c *Client) Call(ctx context.Context, addr string, req *codec.Command) (*codec.Command, error) {
	conn, err := c.Conn(ctx, addr)
	if err != nil {
		return nil, err
	}
	heard, began := conn.heard.Load(), time.Now()
	answer, err := conn.Call(ctx, protocol.Addressed(req, c.broker))
	if err == nil && c.broker != "" && answer.Get(protocol.CauseField) == string(protocol.OtherBroker) {
		return nil, fmt.Errorf("%w: %s is not %s", ErrOtherBroker, addr, c.broker)
	}
	if err != nil && errors.Is(err, ErrTimeout) {
		if silence := time.Since(began); silence >= minSilence && conn.heard.Load() == heard {
			c.silent(conn, addr, silence)
		}
	}
	return answer, err
}

// silent gives a connection up, with what the peer has not taken: that would reach it when the link is back, long after
// its callers were told of the failure.
func (c *Client) silent(conn *Conn, addr string, silence time.Duration) {
	resetAtClose(conn.nc)
	if !conn.close(wording.Errorf("%w: nothing came from %s for %v", ErrClosed, addr, silence)) {
		return
	}
	c.o.Log.Info("client: connection given up, nothing came from the peer while a call waited", "remote", addr,
		"silence", silence)
	if c.o.Silent != nil {
		c.o.Silent(addr)
	}
}

// resetAtClose has the system drop what it still holds of a TCP connection when that is closed.
func resetAtClose(nc net.Conn) {
	if secure, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = secure.NetConn()
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // it fails on one that is closed already
	}
}

// Oneway sends a request to addr.
func (c *Client) Oneway(ctx context.Context, addr string, req *codec.Command) error {
	conn, err := c.Conn(ctx, addr)
	if err != nil {
		return err
	}
	return conn.Oneway(protocol.Addressed(req, c.broker))
}

// Drop closes the connection to addr and forgets the address.
func (c *Client) Drop(addr string) {
	c.mu.Lock()
	s := c.slots[addr]
	var conn *Conn
	if s != nil {
		delete(c.slots, addr)
		s.dropped, conn = true, s.conn
	}
	c.mu.Unlock()
	if conn != nil {
		_ = conn.Close()
	}
}

// Close closes all connections and ends the dials under way.
func (c *Client) Close() error {
	c.mu.Lock()
	c.closed = true
	slots := c.slots
	c.slots = nil
	c.mu.Unlock()
	c.cancel()
	c.dials.Wait()
	for _, s := range slots { // nobody else touches them any more
		if s.conn != nil {
			_ = s.conn.Close()
		}
	}
	return nil
}

// ResponseError is an answer with a code other than 0.
type ResponseError struct {
	Request int
	Code    int
	Remark  string
}

func responseError(request int, answer *codec.Command) error {
	return &ResponseError{Request: request, Code: answer.Code, Remark: answer.Remark}
}

// Error gives Java's names of both codes.
func (e *ResponseError) Error() string { return e.Wording().Error() }

// Wording returns the same text with the message id by which the console translates it.
func (e *ResponseError) Wording() error {
	request, code := codec.RequestCodeName(e.Request), codec.ResponseCodeName(e.Code)
	if e.Remark == "" {
		return wording.Errorf("%s answered %s (%d)", request, code, e.Code)
	}
	return wording.Errorf("%s answered %s (%d): %s", request, code, e.Code, e.Remark)
}

// IsResponse tells whether err is an answer with that code.
func IsResponse(err error, code int) bool {
	var re *ResponseError
	return errors.As(err, &re) && re.Code == code
}

// IsDenial tells whether err is an answer of access control. RocketMQ's ACL 1.0 has no response code of its own, so its
// denials are known by their text.
func IsDenial(err error) bool {
	re, ok := errors.AsType[*ResponseError](err)
	return ok && (re.Code == codec.RespNoPermission || re.Code == codec.RespSystemError && slices.ContainsFunc(
		[]string{"AclException", "No accessKey", "check signature failed", "has no permission"},
		func(phrase string) bool { return strings.Contains(re.Remark, phrase) }))
}

// Check makes an answer other than SUCCESS a *ResponseError.
func Check(req, answer *codec.Command) error {
	if answer.Code == codec.RespSuccess {
		return nil
	}
	return responseError(req.Code, answer)
}

// Do is Call and Check.
func (c *Client) Do(ctx context.Context, addr string, req *codec.Command) (*codec.Command, error) {
	answer, err := c.Call(ctx, addr, req)
	if err != nil {
		return nil, err
	}
	return answer, Check(req, answer)
}
