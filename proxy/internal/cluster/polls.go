package cluster

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"skylark/client"
)

const (
	pollLinkIdleTime = 10 * time.Second
	pollBufferBytes  = 4 << 10
)

type pollKey struct {
	remote netip.AddrPort
	broker string
}

// pollLink carries the long polls of one client connection to one broker.
type pollLink struct {
	client    *client.Client
	open      context.Context // ends when the link is closed
	cancel    context.CancelFunc
	active    int
	abandoned bool // the broker may hold a poll that nobody waits for
	used      time.Time
}

func (l *pollLink) close() {
	l.cancel()
	_ = l.client.Close() // never fails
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
		link.close()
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
