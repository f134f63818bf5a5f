package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"skylark/broker/internal/clients"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/reactor"
)

// askControllerDelay merges calls of AskController, so that strangers cannot flood the controllers through this broker.
const askControllerDelay = 20 * time.Millisecond

// AskController has the broker ask soon who is master. It does not wait.
func (node *Node) AskController() {
	if node.controlled == nil || node.askPending.Swap(true) {
		return
	}
	node.o.Clock.AfterFunc(askControllerDelay, func() {
		defer node.askPending.Store(false)
		if m := node.manager.Load(); m != nil {
			m.LookNow()
		}
	})
}

// isMasterConn reports whether c leads to the master. The same client also connects to name servers and to other groups.
func (node *Node) isMasterConn(c *client.Conn) bool {
	master := node.master()
	if master == "" {
		return false
	}
	conn, err := node.o.Registrar.GroupClient().Conn(node.o.Registrar.Context(), master)
	return err == nil && conn == c
}

const (
	// keyInterval is how often a slave looks whether it must exchange keys.
	keyInterval = 250 * time.Millisecond
	// keyWait is how long a change of users waits for that.
	keyWait = 2 * time.Second
)

// KeyedSlaves are the slaves that have this master's key to the users. The zero value is ready.
type KeyedSlaves struct{ conns sync.Map }

// StartKeyExchange has this broker, whenever it is a slave, see to it that it can read the users in its master's log.
func (node *Node) StartKeyExchange() {
	if !node.o.Access.HasUsers() || node.controlled == nil && !node.o.Self.IsSlave() {
		return
	}
	var told *client.Conn
	var toldState string
	node.o.Tasks.Every(keyInterval, func() {
		conn, state := node.link.conn.Load(), node.o.Access.KeyState()
		if !node.o.Self.IsSlave() || !node.link.is(loggingMaster) || conn == nil || conn.Err() != nil ||
			conn == told && state == toldState && (state != "" || node.o.Access.Enforced()) {
			return
		}
		ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), keyWait)
		defer cancel()
		err := node.o.Access.ExchangeKeys(ctx, node.o.Registrar.GroupClient(), node.master())
		if err == nil || client.IsResponse(err, codec.RespRequestCodeNotSupported) {
			told, toldState = conn, state
		}
	})
}

// ServeKeys answers a slave's exchange of keys.
func (node *Node) ServeKeys(slaves *KeyedSlaves, c reactor.Conn, request []byte) ([]byte, error) {
	keyed := &slaves.conns
	keyed.Range(func(c, _ any) bool {
		if clients.Closed(c.(reactor.Conn)) {
			keyed.Delete(c)
		}
		return true
	})
	response, shared, err := node.o.Access.ServeKeys(request)
	if shared {
		keyed.Store(c, true)
	}
	return response, err
}

// AwaitKeys returns once the slaves can read a change of users. Where users are enforced, they have proved a password.
func (node *Node) AwaitKeys(slaves *KeyedSlaves) error {
	lacks := func(f *follower) bool {
		_, has := slaves.conns.Load(f.conn)
		return !has && f.poller == nil
	}
	allHave := func() bool { return !slices.ContainsFunc(node.followers.list(), lacks) }
	if node.o.Access.Enforced() || node.o.Self.IsSlave() || node.awaitFor(node.o.Registrar.Context(), keyWait, allHave) {
		return nil
	}
	return access.ErrNoSharedKey
}
