package cluster

import (
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/polling"
	"skylark/broker/internal/refusal"
	"skylark/client"
	"skylark/codec"
	"skylark/ha"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
	"skylark/internal/vfs"
	"skylark/reactor"
)

// follower is a Skylark slave, known by the connection on which it asks for state. The master sends its own requests back
// over that connection, so it needs no address of the slave and dials nothing that a request names.
type follower struct {
	conn   reactor.Conn
	poller *polling.Poller // nil if it follows the state records

	id       int64 // 0 if it has not said
	brokerID int64
	diskFull bool
}

// followers are the connected ones, the oldest first.
type followers struct {
	mu  sync.Mutex
	all []*follower
	// seen means that this store has ever had one. After a restart the broker then expects it back.
	seen atomic.Bool
	// known are the broker ids of the slaves with fixed roles that it has had. saving guards it.
	known  []string
	saving sync.Mutex
}

func (fs *followers) list() []*follower {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.dropClosed()
	return slices.Clone(fs.all)
}

func (fs *followers) dropClosed() {
	fs.all = slices.DeleteFunc(fs.all, func(f *follower) bool {
		return clients.Closed(f.conn)
	})
}

func (fs *followers) pollers() (list []*polling.Poller) {
	for _, f := range fs.list() {
		if f.poller != nil {
			list = append(list, f.poller)
		}
	}
	return list
}

func (fs *followers) add(added *follower) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.dropClosed()
	if i := slices.IndexFunc(fs.all, func(f *follower) bool { return f.conn == added.conn }); i >= 0 {
		fs.all[i] = added
	} else if len(fs.all) < ha.MaxSlaves {
		fs.all = append(fs.all, added)
	}
}

// GroupName is the same on all replicas of one log.
func (node *Node) GroupName() string {
	return node.o.Config.Broker().BrokerClusterName + "#" + node.o.Config.Broker().BrokerName
}

// replicatedPath is a file that stands for followers.seen, and lists followers.known.
func (node *Node) replicatedPath() string {
	return path.Join(node.o.Config.Store().StorePathRootDir, "config", "replicated")
}

// AddFollower registers the connection on which a slave of an earlier release copies the topics.
func (node *Node) AddFollower(c reactor.Conn) {
	node.addFollower(&follower{conn: c, poller: &polling.Poller{Conn: c}})
}

// AwaitSlaves holds a master's progress back until the slaves on the poller's host have the log that it refers to.
func (node *Node) AwaitSlaves(poller netip.Addr) error { return node.polling.AwaitSlaves(poller) }

func (node *Node) loadFollowers() {
	ids, err := vfs.ReadFile(node.o.FS, node.replicatedPath())
	node.followers.seen.Store(err == nil)
	node.followers.known = strings.Fields(string(ids))
}

func (f *follower) name() string { return strconv.FormatInt(f.brokerID, 10) }

func (node *Node) addFollower(f *follower) {
	fs := &node.followers
	fs.add(f)
	fs.saving.Lock()
	defer fs.saving.Unlock()
	known := fs.known
	if node.controlled == nil && f.brokerID != 0 && len(known) < ha.MaxSlaves && !slices.Contains(known, f.name()) {
		known = append(known, f.name())
	} else if fs.seen.Load() {
		return
	}
	if err := vfs.WriteFileAtomic(node.o.FS, node.replicatedPath(), []byte(strings.Join(known, " ")), false); err != nil {
		node.o.Log.Warn("cannot record that this broker has a replica", "error", err)
		return
	}
	fs.known = known
	fs.seen.Store(true)
}

// LacksSlave reports whether a master expects a slave that is not connected. It may wait.
func (node *Node) LacksSlave() bool {
	fs, connected := &node.followers, node.followers.list()
	if node.controlled != nil {
		return len(node.Slaves())+1 < node.o.Config.Store().TotalReplicas
	}
	fs.saving.Lock()
	defer fs.saving.Unlock()
	return fs.seen.Load() && len(connected) == 0 || slices.ContainsFunc(fs.known, func(id string) bool {
		return !slices.ContainsFunc(connected, func(f *follower) bool { return f.name() == id })
	})
}

// ServeMaster handles the requests that a master sends to its follower.
func (node *Node) ServeMaster(c *client.Conn, req *codec.Command) *codec.Command {
	switch {
	case !node.o.Self.IsSlave():
		return codec.NewResponse(req, codec.RespSystemError, "this broker is not a slave")
	case node.o.Access.Enforced() && !node.isMasterConn(c):
		return codec.NewResponse(req, codec.RespNoPermission, "only the master may ask this")
	case req.Code == codec.ReqReadCommitLog:
		return node.serveReadLog(req)
	}
	return node.polling.ServePush(req)
}

func (node *Node) serveReadLog(req *codec.Command) *codec.Command {
	var h ReadLogHeader
	resp := codec.NewResponse(req, codec.RespSuccess, "")
	err := codec.DecodeHeader(req, &h)
	if err == nil {
		resp.Body, err = node.ReadLog(&h)
	}
	resp.Code, resp.Remark = refusal.Of(err)
	if cause := resperr.CauseOf(err); cause != "" {
		resp.Set(protocol.CauseField, string(cause))
	}
	return resp
}
