package broker

import (
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/client"
	"skylark/codec"
	"skylark/ha"
	"skylark/internal/vfs"
	"skylark/reactor"
)

// follower is a Skylark slave, known by the connection on which it copies the topics. The master sends its own requests back
// over that connection, so it needs no address of the slave and dials nothing that a request names.
type follower struct {
	conn reactor.Conn
	late atomic.Bool // it has missed a change of topics and has not copied them since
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
		st, ok := f.conn.Context().(*connState)
		return !ok || st.closed.Load()
	})
}

func (fs *followers) add(c reactor.Conn) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.dropClosed()
	if i := slices.IndexFunc(fs.all, func(f *follower) bool { return f.conn == c }); i >= 0 {
		fs.all[i].late.Store(false)
	} else if len(fs.all) < ha.MaxSlaves {
		fs.all = append(fs.all, &follower{conn: c})
	}
}

// groupName is the same on all replicas of one log.
func (b *Broker) groupName() string {
	return b.cfg.broker.BrokerClusterName + "#" + b.cfg.broker.BrokerName
}

// replicatedPath is an empty file that stands for followers.seen.
func (b *Broker) replicatedPath() string {
	return path.Join(b.cfg.store.StorePathRootDir, "config", "replicated")
}

func (b *Broker) addFollower(c reactor.Conn) {
	b.replica.followers.add(c)
	if !b.replica.followers.seen.Swap(true) {
		if err := vfs.WriteFileAtomic(b.o.FS, b.replicatedPath(), nil, false); err != nil {
			b.log.Warn("cannot record that this broker has a replica", "error", err)
			b.replica.followers.seen.Store(false)
		}
	}
}

// serveMaster handles the requests that a master sends to its follower.
func (b *Broker) serveMaster(_ *client.Conn, req *codec.Command) *codec.Command {
	switch {
	case !b.isSlave():
		return codec.NewResponse(req, codec.RespSystemError, "this broker is not a slave")
	case req.Code == codec.ReqReadCommitLog:
		return b.readCommitLog(req)
	case req.Code != codec.ReqUpdateAndCreateTopicList:
		return codec.NewResponse(req, codec.RespRequestCodeNotSupported, "")
	case req.IsOneway():
		b.replica.topicSyncs.request()
		return nil
	case !b.refreshTopics(b.registrar.ctx):
		return codec.NewResponse(req, codec.RespSystemError, "the topics could not be copied")
	}
	return codec.NewResponse(req, codec.RespSuccess, "")
}
