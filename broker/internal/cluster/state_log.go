package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/state"
	"skylark/broker/internal/tasks"
	"skylark/broker/offset"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/tablesync"
	"skylark/reactor"
	"skylark/store"
)

// ErrNotMaster refuses a change of the shared state.
var ErrNotMaster = refusal.New(codec.RespSystemError, "this broker is not the master, and cannot pass the change on to one")

const (
	// passTimeout bounds a request that a slave passes on to its master.
	passTimeout = 10 * time.Second
	// catchUpTimeout bounds CatchUpWithMaster, for which a client's request waits.
	catchUpTimeout = 2 * time.Second
	// maxOwnOffsets bounds the offsets that a slave gives to its master in one round.
	maxOwnOffsets = 10_000
)

// FollowStateHeader is the header of SKYLARK_FOLLOW_STATE, with which a slave learns that its master writes state records.
type FollowStateHeader struct {
	Group    string          `ext:"group,required"`
	Complete bool            `ext:"complete"`
	ReadFrom store.PhyOffset `ext:"readFrom"`
	LogEnd   store.PhyOffset `ext:"logEnd"`
	// WholeTo is the end of the last whole record.
	WholeTo store.PhyOffset `ext:"wholeTo"`
	// Offered means that the slave has dealt with FollowStateResponse.Blank. In controller mode the body is its image.
	Offered bool `ext:"offered"`
	// DiskFull means that the replica with this ID would refuse producers.
	DiskFull bool  `ext:"diskFull"`
	ID       int64 `ext:"replicaId"`
	// BrokerID tells the slaves with fixed roles apart.
	BrokerID int64 `ext:"brokerId"`
	// Readers is a roster.Table.Offer.
	Readers string `ext:"readers"`
}

// FollowStateResponse is the header of its response.
type FollowStateResponse struct {
	LogEnd store.PhyOffset `ext:"logEnd"`
	// Blank means that the master knows nothing of the state that the slave has. It may have lost its disk.
	Blank bool `ext:"blank"`
	// KeepsReaders means that the master takes FollowStateHeader.Readers.
	KeepsReaders bool `ext:"keepsReaders"`
}

// masterKind is how a slave gets its master's tables.
type masterKind int32

const (
	unknownMaster masterKind = iota
	loggingMaster            // through state records
	polledMaster             // Java's, or an earlier release
)

// stateLink is what a slave has learned of its master.
type stateLink struct {
	kind atomic.Int32
	// ignoresReaders says that the master keeps no roster.
	ignoresReaders atomic.Bool
	// conn is the one on which the master has shown its kind. A logging master knows this slave by it.
	conn atomic.Pointer[client.Conn]
	// anticipating keeps a late answer from overtaking a change of master.
	anticipating sync.Mutex
}

func (s *stateLink) is(kind masterKind) bool { return masterKind(s.kind.Load()) == kind }

// broken reports whether conn has ended. Another broker may answer at the master's address then.
func (s *stateLink) broken() bool {
	conn := s.conn.Load()
	return conn == nil || conn.Err() != nil
}

func (s *stateLink) forgetMaster() {
	s.kind.Store(int32(unknownMaster))
	s.ignoresReaders.Store(false)
}

// ServeFollowState answers a slave. c is the connection on which the slave can be asked for parts of its log.
func (node *Node) ServeFollowState(c reactor.Conn, h *FollowStateHeader) (*FollowStateResponse, error) {
	if h.Group != node.GroupName() {
		return nil, refusal.Newf(codec.RespNoPermission, "this broker is no replica of %q", h.Group)
	}
	if node.o.Self.IsSlave() || node.Standby() {
		return nil, ErrNotMaster
	}
	node.addFollower(&follower{conn: c, id: h.ID, brokerID: h.BrokerID, diskFull: h.DiskFull})
	node.o.Store.Suspect(cmp.Or(h.WholeTo, h.ReadFrom))
	if h.Complete && !h.Offered && !node.o.State.Logging() {
		return &FollowStateResponse{Blank: true}, nil
	}
	// A slave with a longer log has something to cut first, or this master has lost its disk and must stay empty.
	if h.LogEnd <= node.o.Store.MaxPhyOffset() {
		hasTopic := func(name string) bool { return node.o.Tables.Topics.Get(name) != nil }
		if err := node.o.Tables.Roster.Adopt(h.Readers, hasTopic, node.o.Services.OweAsToAll); err != nil {
			return nil, refusal.New(codec.RespInvalidParameter, err.Error())
		}
		if err := node.o.State.Serve(state.Status{Complete: h.Complete, ReadFrom: h.ReadFrom}); err != nil {
			return nil, refusal.New(codec.RespSystemError, err.Error())
		}
	}
	return &FollowStateResponse{LogEnd: node.o.Store.MaxPhyOffset()}, nil
}

// joinMaster finds out how the master shares its state, and has it append a snapshot if this slave needs one. It returns
// the end of a logging master's log.
func (node *Node) joinMaster(ctx context.Context) (end store.PhyOffset, err error) {
	h, err := node.askToFollow(ctx, false, "")
	if err == nil && h.Blank && node.controlled != nil {
		h, err = node.askToFollow(ctx, true, "")
	} else if err == nil && h.Blank {
		node.polling.CopyUsers(ctx)
		if err = node.sync.Load().OfferIfOlder(ctx); err == nil {
			h, err = node.askToFollow(ctx, true, "")
		}
	}
	return h.LogEnd, err
}

func (node *Node) askToFollow(ctx context.Context, offered bool, readers string) (h FollowStateResponse, err error) {
	addr, c := node.master(), node.o.Registrar.GroupClient()
	if addr == "" {
		return h, errNoMaster
	}
	ctx, cancel := context.WithTimeout(ctx, registry.QueryTimeout)
	defer cancel()
	conn, err := c.Conn(ctx, addr)
	if err != nil {
		return h, err
	}
	st, req := node.o.State.Status(), codec.NewRequest(codec.ReqFollowState)
	full := node.diskFull()
	codec.EncodeHeader(req, &FollowStateHeader{Group: node.GroupName(), Complete: st.Complete, ReadFrom: st.ReadFrom,
		LogEnd: node.o.Store.MaxPhyOffset(), Offered: offered, DiskFull: full, ID: node.Replicas().ID,
		BrokerID: node.o.Config.Broker().BrokerId, Readers: readers, WholeTo: node.o.Store.WholeTo()})
	if offered && node.controlled != nil {
		req.Body = node.o.State.Image()
	}
	answer, err := c.Do(ctx, addr, req)
	if older := node.isOlderMember(ctx, addr, err); addr != node.master() { // the next master may be of another kind
		return h, errNoMaster
	} else if older {
		node.link.conn.Store(conn)
		node.link.kind.Store(int32(polledMaster))
		node.link.ignoresReaders.Store(true)
		return h, errors.Join(node.o.State.Leave(), node.anticipate(addr, nil))
	}
	if err == nil {
		err = errors.Join(codec.DecodeHeader(answer, &h), node.anticipate(addr, answer.Body))
	}
	if err != nil {
		return h, err
	}
	node.o.State.Join()
	node.link.kind.Store(int32(loggingMaster))
	node.link.conn.Store(conn)
	node.link.ignoresReaders.Store(!h.KeepsReaders)
	node.room.toldFull.Store(full)
	return h, nil
}

// Horizons is the body of a FollowStateResponse.
func (node *Node) Horizons() []byte { return node.o.Services.Horizons.Announce() }

// anticipate takes the horizons of the broker at addr if that is still the master. Those of a former one could hide new
// messages, so a change of master calls it with none.
func (node *Node) anticipate(addr string, horizons []byte) error {
	node.link.anticipating.Lock()
	defer node.link.anticipating.Unlock()
	if addr != node.master() {
		return nil
	}
	return node.o.Services.Horizons.Anticipate(horizons)
}

// keepJoined is a slave's periodic work with a logging master.
func (node *Node) keepJoined(ctx context.Context) error {
	own, _ := node.o.State.OwnOffsets()
	if !node.link.broken() && len(own) == 0 &&
		node.o.State.Status().Complete && node.room.toldFull.Load() == node.diskFull() {
		return nil
	}
	return node.catchUp(ctx)
}

// catchUp brings the tables of a linked slave to the master's present state.
func (node *Node) catchUp(ctx context.Context) error {
	end, err := node.joinMaster(ctx)
	if err != nil || !node.Linked() || !node.link.is(loggingMaster) {
		return err
	}
	if err := node.awaitDispatched(ctx, end, time.Second); err != nil {
		return err
	}
	node.o.State.DropStrays()
	return node.giveOwnOffsets(ctx) // only now: the master may have reset or deleted them
}

// applyMastersLog asks the master where its log ends, and applies the state records up to there.
func (node *Node) applyMastersLog(ctx context.Context, readers string) error {
	h, err := node.askToFollow(ctx, false, readers)
	if err == nil {
		err = node.awaitDispatched(ctx, h.LogEnd, time.Second)
		node.o.State.CatchUp()
	}
	return err
}

// CatchUpWithMaster waits until a replica in Standby has the messages and changes that are in its master's log now, and
// reports whether it does. Without a master it cannot know: the others may have confirmed what never came here.
func (node *Node) CatchUpWithMaster() bool {
	if !node.Standby() {
		return true
	} else if !node.Linked() || node.link.is(polledMaster) {
		return false
	}
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), catchUpTimeout)
	defer cancel()
	return node.applyMastersLog(ctx, "") == nil && node.link.is(loggingMaster) // the answer may have shown its kind
}

// giveOwnOffsets commits on the master what consumers have done here while it was away.
func (node *Node) giveOwnOffsets(ctx context.Context) error {
	own, logged := node.o.State.OwnOffsets()
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	given, hasActed := 0, false
	for key, value := range own {
		if node.isProgress(key) { // the master takes it or leaves it in recoverProgress
			hasActed = true
			continue
		}
		a, err := offset.ParseShared(key, value)
		if theirs, _ := offset.ParseShared(key, logged[key]); err == nil && a.Offset > theirs.Offset {
			err = tablesync.GiveOffset(ctx, node.o.Registrar.GroupClient(), node.master(), a.Group, a.Topic, a.QueueID, a.Offset)
			var refused *client.ResponseError
			if err != nil && (!errors.As(err, &refused) || refused.Code == codec.RespSystemError ||
				refused.Code == codec.RespSystemBusy) {
				return fmt.Errorf("offset of group %s given to the master: %w", a.Group, err)
			}
			given++
		}
		if node.o.State.DropOwnOffset(key, value); given == maxOwnOffsets {
			break
		}
	}
	if hasActed && !node.o.Self.Acting.Load() { // before a restart
		node.o.State.DropProgress(node.isProgress)
	}
	if given > 0 {
		node.o.Log.Warn("groups were further here than on the master, which was told", "queues", given)
	}
	return nil
}

// awaitDispatched waits until the log is confirmed and dispatched up to end.
func (node *Node) awaitDispatched(ctx context.Context, end store.PhyOffset, limit time.Duration) error {
	if !tasks.AwaitDispatch(ctx, node.o.Clock, limit, node.o.Store, end) {
		return fmt.Errorf("the confirmed log has not reached %d within %v", end, limit)
	}
	return nil
}

func (node *Node) awaitFor(ctx context.Context, limit time.Duration, cond func() bool) bool {
	return tasks.Await(ctx, node.o.Clock, limit, cond)
}

// Standby reports that controllers decide the role, and that this broker does not have the master's state.
func (node *Node) Standby() bool {
	return node.controlled != nil && (node.o.Self.IsSlave() || !node.o.State.Leading())
}

// LacksState reports that Standby holds, and that no snapshot has given this replica all of the state, or that a damaged
// record may be the last state record.
func (node *Node) LacksState() bool {
	return node.Standby() && (!node.o.State.Status().Complete || node.o.Store.AwaitsQueueEnds())
}

// PollsTables reports that the last master wrote no state records.
func (node *Node) PollsTables() bool { return node.o.State.Polling() }

// RefuseInStandby returns ErrNotMaster if Standby holds.
func (node *Node) RefuseInStandby() error {
	if node.Standby() {
		return ErrNotMaster
	}
	return nil
}

// PassToMaster has the master serve a tool's request that changes the shared tables. It returns neither a response nor an
// error if this broker must serve the request itself. It may wait.
func (node *Node) PassToMaster(cmd *codec.Command, from netip.Addr) (*codec.Command, error) {
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), passTimeout)
	defer cancel()
	if node.controlled != nil { // an election may just have ended
		node.awaitFor(ctx, time.Second, func() bool { return !node.Standby() || node.Linked() })
	}
	linked, logging := node.Linked(), node.link.is(loggingMaster)
	switch {
	case !node.o.Self.IsSlave() && !node.Standby(), node.controlled == nil && !(linked && logging):
		return nil, nil
	case !linked: // only a master accepts the link, so a request is never passed round in a circle
		return nil, ErrNotMaster
	case !logging && cmd.Code >= codec.ReqAuthCreateUser && cmd.Code <= codec.ReqAuthListACL:
		return nil, nil // Java does not replicate users, so mqadmin writes them to each broker
	}
	answer, err := node.passer.Call(ctx, node.master(), node.o.Access.Delegate(cmd.Clone(), from))
	if err != nil {
		return nil, refusal.Newf(codec.RespSystemError, "the master has not answered: %v", err)
	}
	if answer.Code == codec.RespSuccess && logging {
		_ = node.catchUp(ctx) // so that the tool finds its change here too, as a rule
	}
	return answer, nil
}

// Commit waits until a tool's change of the shared tables is in the log, and confirmed as a message would be.
func (node *Node) Commit() error {
	if err := node.o.State.Sync(); err != nil {
		return refusal.Newf(codec.RespSystemError, "the change is not confirmed: %v", err)
	}
	if node.o.Self.IsSlave() && !node.link.is(loggingMaster) && (node.controlled == nil || node.Linked()) {
		return nil // it was meant for this broker alone
	}
	return node.o.Services.Durable.Wait(0)
}
