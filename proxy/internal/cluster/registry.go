package cluster

import (
	"context"
	"sync"
	"syscall"

	"skylark/client"
	"skylark/codec"
)

const (
	registryBufferBytes = 512
	// maxOwnLinks leaves ports for the proxy's other connections to a broker.
	maxOwnLinks = 16384
)

// linkKey names a link of one session, or one that all sessions with the same groups share.
type linkKey struct {
	broker string
	owner  *session
	groups string
}

// link carries heartbeats to a broker, and the broker's requests to clients.
type link struct {
	key     linkKey
	client  *client.Client
	members map[*session]string // to the client's id
}

// registry gives each client links of its own while file descriptors are plentiful. Further clients share links. They lose
// nothing but their place in mqadmin's lists, where a broker shows one client for each connection.
type registry struct {
	options  client.Options
	ownLimit int
	mu       sync.Mutex
	links    map[linkKey]*link
	byClient map[[2]string]*link // by broker and client id
}

func newRegistry(o client.Options) *registry {
	o.BufferBytes = registryBufferBytes
	r := &registry{options: o, ownLimit: maxOwnLinks, links: map[linkKey]*link{}, byClient: map[[2]string]*link{}}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		r.ownLimit = int(min(files.Cur/4, maxOwnLinks))
	}
	return r
}

func (r *registry) join(s *session, clientID, broker, groups string) *link {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := linkKey{broker: broker, owner: s}
	if len(r.links) >= r.ownLimit {
		key = linkKey{broker: broker, groups: groups}
	}
	l := r.links[key]
	if l == nil {
		l = &link{key: key, members: map[*session]string{}}
		o := r.options
		o.Handler = func(_ *client.Conn, req *codec.Command) *codec.Command { return r.serve(l, req) }
		l.client, r.links[key] = client.New(o), l
	}
	l.members[s], r.byClient[[2]string{broker, clientID}] = clientID, l
	return l
}

func (r *registry) leave(s *session, l *link) {
	r.mu.Lock()
	if key := [2]string{l.key.broker, l.members[s]}; r.byClient[key] == l {
		delete(r.byClient, key)
	}
	delete(l.members, s)
	last := len(l.members) == 0
	if last {
		delete(r.links, l.key)
	}
	r.mu.Unlock()
	if last {
		_ = l.client.Close() // never fails
	}
}

func (r *registry) serve(l *link, req *codec.Command) *codec.Command {
	if req.Code == codec.ReqNotifyConsumerIDsChanged { // gRPC consumers share all queues
		return nil
	}
	if s := r.member(l, req.Get("clientId")); s != nil {
		return s.client.Serve(context.Background(), l.key.broker, req)
	}
	return codec.NewResponse(req, codec.RespConsumerNotOnline, "the client has left the proxy")
}

// member returns the session with a client id, or any if that is empty.
func (r *registry) member(l *link, clientID string) *session {
	r.mu.Lock()
	defer r.mu.Unlock()
	for s, id := range l.members {
		if clientID == "" || clientID == id {
			return s
		}
	}
	return nil
}

// clientOf returns the connection on which a broker reaches a client, or nil.
func (r *registry) clientOf(broker, clientID string) *client.Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.byClient[[2]string{broker, clientID}]; l != nil {
		return l.client
	}
	return nil
}
