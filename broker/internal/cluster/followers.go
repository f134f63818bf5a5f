package cluster

import (
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/client"
	"skylark/codec"
	"skylark/ha"
	"skylark/internal/vfs"
	"skylark/reactor"
)

// follower is a Skylark slave, known by the connection on which it asks for state. The master sends its own requests back
// over that connection, so it needs no address of the slave and dials nothing that a request names.
type follower struct {
	conn  reactor.Conn
	polls bool        // it is of an earlier release, and must be told to copy the tables
	late  atomic.Bool // it has missed a change of topics and has not copied them since
}

// followers are the connected ones, the oldest first.
type followers struct {
	mu  sync.Mutex
	all []*follower
	// seen means that this store has ever had one. After a restart the broker then expects it back.
	seen atomic.Bool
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

func (fs *followers) add(c reactor.Conn, polls bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.dropClosed()
	if i := slices.IndexFunc(fs.all, func(f *follower) bool { return f.conn == c }); i >= 0 {
		fs.all[i] = &follower{conn: c, polls: polls}
	} else if len(fs.all) < ha.MaxSlaves {
		fs.all = append(fs.all, &follower{conn: c, polls: polls})
	}
}

// GroupName is the same on all replicas of one log.
func (node *Node) GroupName() string {
	return node.o.Config.Broker().BrokerClusterName + "#" + node.o.Config.Broker().BrokerName
}

// replicatedPath is an empty file that stands for followers.seen.
func (node *Node) replicatedPath() string {
	return path.Join(node.o.Config.Store().StorePathRootDir, "config", "replicated")
}

// AddFollower registers the connection on which a slave of an earlier release copies the topics.
func (node *Node) AddFollower(c reactor.Conn) { node.addFollower(c, true) }

func (node *Node) addFollower(c reactor.Conn, polls bool) {
	node.followers.add(c, polls)
	if !node.followers.seen.Swap(true) {
		if err := vfs.WriteFileAtomic(node.o.FS, node.replicatedPath(), nil, false); err != nil {
			node.o.Log.Warn("cannot record that this broker has a replica", "error", err)
			node.followers.seen.Store(false)
		}
	}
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
	case !node.topicSyncs.note(req.Code):
		return codec.NewResponse(req, codec.RespRequestCodeNotSupported, "")
	case req.IsOneway():
		node.topicSyncs.request()
		return nil
	case !node.refreshTopics(node.o.Registrar.Context()):
		return codec.NewResponse(req, codec.RespSystemError, "the tables could not be copied")
	}
	return codec.NewResponse(req, codec.RespSuccess, "")
}

func (node *Node) serveReadLog(req *codec.Command) *codec.Command {
	var h ReadLogHeader
	resp := codec.NewResponse(req, codec.RespSuccess, "")
	err := codec.DecodeHeader(req, &h)
	if err == nil {
		resp.Body, err = node.ReadLog(&h)
	}
	resp.Code, resp.Remark = refusal.Of(err)
	return resp
}
