package cluster

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/proxy/internal/upstream"
)

const (
	pollLinkIdleTime = 10 * time.Second
	pollBufferBytes  = 4 << 10
	// withdrawTime bounds the wait for a broker to close its side of a link.
	withdrawTime = time.Second
)

type pollKey struct {
	remote netip.AddrPort
	broker string
}

// pollLink carries the long polls of one client connection to one broker.
type pollLink struct {
	client    *client.Client
	conn      atomic.Pointer[client.Conn] // of the latest poll
	calls     sync.WaitGroup              // the polls that have not returned, abandoned or not
	open      context.Context             // ends when the link is closed
	cancel    context.CancelFunc
	active    int
	abandoned bool // the broker may hold a poll that nobody waits for
	used      time.Time
}

func (l *pollLink) close() {
	l.cancel()
	_ = l.client.Close() // never fails
}

// withdraw closes the link, but first only for writing. The broker then drops its polls and releases the messages that it
// has not written yet, while the responses that it has written still arrive.
func (l *pollLink) withdraw() {
	defer l.close()
	if conn := l.conn.Load(); conn != nil && closeWrite(conn.NetConn()) {
		defer time.AfterFunc(withdrawTime, l.cancel).Stop()
		l.calls.Wait()
	}
}

// closeWrite goes beneath TLS, whose own notice can wait for the peer.
func closeWrite(nc net.Conn) bool {
	if secure, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = secure.NetConn()
	}
	half, ok := nc.(interface{ CloseWrite() error })
	return ok && half.CloseWrite() == nil
}

// pollLinks closes a link once it carries only abandoned polls. Otherwise the broker would give them messages, which
// no consumer would see until their invisible time had passed.
type pollLinks struct {
	options client.Options
	mu      sync.Mutex
	links   map[pollKey]*pollLink
}

func newPollLinks(o client.Options) *pollLinks {
	o.BufferBytes = pollBufferBytes
	return &pollLinks{options: o, links: map[pollKey]*pollLink{}}
}

// poll outlasts ctx while other polls keep its link open, and until the link is withdrawn. The broker may then still respond
// with messages, which the caller must deliver or release.
func (p *pollLinks) poll(ctx context.Context, key pollKey, limit time.Duration,
	connect func(context.Context, *client.Client) (upstream.Link, error),
	call func(context.Context, upstream.Link) (*codec.Command, error)) (resp *codec.Command, err error) {
	link := p.acquire(key)
	defer link.calls.Done()
	limited, cancel := context.WithTimeout(link.open, limit)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { p.release(key, link, true) })
	conn, err := connect(limited, link.client)
	if err == nil {
		link.conn.Store(conn.Conn)
		err = ctx.Err() // the withdrawal may have missed this connection
	}
	if err == nil {
		resp, err = call(limited, conn)
	}
	if stop() {
		p.release(key, link, err != nil)
	}
	return resp, err
}

func (p *pollLinks) acquire(key pollKey) *pollLink {
	p.mu.Lock()
	defer p.mu.Unlock()
	link := p.links[key]
	if link == nil {
		link = &pollLink{client: client.New(p.options)}
		link.open, link.cancel = context.WithCancel(context.Background())
		p.links[key] = link
	}
	link.active++
	link.calls.Add(1)
	return link
}

func (p *pollLinks) release(key pollKey, link *pollLink, abandoned bool) {
	p.mu.Lock()
	link.active--
	link.abandoned, link.used = link.abandoned || abandoned, time.Now()
	done := link.abandoned && link.active == 0
	if done {
		delete(p.links, key)
	}
	p.mu.Unlock()
	if done {
		go link.withdraw()
	}
}

func (p *pollLinks) closeIdle() {
	p.closeIf(func(link *pollLink) bool { return link.active == 0 && time.Since(link.used) >= pollLinkIdleTime })
}

func (p *pollLinks) closeIf(unwanted func(*pollLink) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, link := range p.links {
		if unwanted(link) {
			delete(p.links, key)
			go link.close() // closing TLS can wait for the peer
		}
	}
}
