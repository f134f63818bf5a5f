package cluster

import (
	"context"
	"time"

	"skylark/store"
)

// borrowWait is how long a new master that lacks the group's state waits for a slave that has it.
const borrowWait = 3 * time.Second

// borrowing is that wait.
type borrowing struct {
	epochStart store.PhyOffset // see state.Log.Borrow
	end        context.CancelFunc
}

// borrowState gets the state from a slave if this broker was elected before it had a snapshot, or has lost its
// checkpoint. confirmed is how far it knew its log to be confirmed as a slave.
func (node *Node) borrowState(ctx context.Context, confirmed store.PhyOffset) {
	s, b := node.controlled, borrowing{epochStart: node.epochBefore(confirmed)}
	if b.epochStart < 0 || !node.o.State.LacksImage() {
		return
	}
	ctx, b.end = context.WithCancel(ctx)
	defer node.o.Clock.AfterFunc(borrowWait, b.end).Stop()
	s.borrowing.Store(&b)
	<-ctx.Done()
	s.borrowing.Store(nil)
	if node.o.State.LacksImage() {
		node.o.Log.Warn("no slave has given this master the replicated state; its own tables count from here on")
	}
}

// serveLender answers a slave while the master borrows. image is what the slave offers, if it was asked to.
func (node *Node) serveLender(b *borrowing, h *FollowStateHeader, image []byte) (*FollowStateResponse, error) {
	switch {
	case h.Complete && !h.Offered:
		return &FollowStateResponse{Blank: true}, nil
	case len(image) > 0:
		if err := node.o.State.Borrow(image, b.epochStart); err != nil {
			node.o.Log.Warn("a slave's state is not taken", "error", err)
		} else {
			node.o.Log.Warn("this master lacked the replicated state, and has taken it from a slave")
			b.end()
		}
	}
	return nil, ErrNotMaster
}
