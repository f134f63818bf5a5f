package controller

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"skylark/controller/node"
)

// maxOutsiders bounds the remembered senders outside the known membership: empty nodes that ask for the group, and members
// that were added while this one was away.
const maxOutsiders = 16

// peerView is an immutable list of the controllers that this one can reach. Only the loop replaces it.
type peerView struct {
	members   []member // from the log; from the configuration while the node is empty
	outsiders []member // the newest first
}

// byRaftID returns the controller whose name has that RaftID, or the zero value.
func (c *Controller) byRaftID(id uint64) member {
	view := c.view.Load()
	for _, list := range [][]member{view.outsiders, view.members, c.members.members} {
		for _, m := range list {
			if node.RaftID(m.id) == id {
				return m
			}
		}
	}
	return member{}
}

// peerList is Java's list of the present members.
func (c *Controller) peerList() string { return (&membership{members: c.view.Load().members}).String() }

// updateView publishes the node's members if they have changed.
func (c *Controller) updateView(n *node.Node) {
	var members []member
	for _, m := range n.Members() {
		members = append(members, member{m.Name, m.Addr})
	}
	if len(members) > 0 && !slices.Equal(members, c.view.Load().members) {
		c.view.Store(&peerView{members: members})
		c.dropStaleLinks()
	}
}

// meet remembers where to answer a sender that this controller has no address for. A known member's own address counts
// only when it leads or campaigns and is not reached at the known one: it may have moved while this one was away.
func (c *Controller) meet(sender member, ms []raftpb.Message) {
	id := node.RaftID(sender.id)
	view, known := c.view.Load(), c.byRaftID(id)
	if sender.addr == "" || known == sender {
		return
	}
	if known.addr != "" && slices.Contains(view.members, known) {
		leads := slices.ContainsFunc(ms, func(m raftpb.Message) bool {
			return m.Type == raftpb.MsgHeartbeat || m.Type == raftpb.MsgPreVote
		})
		if l := c.links[id]; !leads || c.loop.node.Role().Leader || l == nil || !l.isDown() {
			return
		}
	}
	outsiders := append([]member{sender}, view.outsiders[:min(len(view.outsiders), maxOutsiders-1)]...)
	c.view.Store(&peerView{members: view.members, outsiders: outsiders})
	c.dropStaleLinks()
}

// forget drops the address that a controller gave for itself, after a request to it has failed.
func (c *Controller) forget(id uint64) {
	view := c.view.Load()
	outsiders := slices.DeleteFunc(slices.Clone(view.outsiders), func(m member) bool { return node.RaftID(m.id) == id })
	c.view.Store(&peerView{members: view.members, outsiders: outsiders})
	c.dropStaleLinks()
}

// dropStaleLinks ends the links to controllers that have left or moved.
func (c *Controller) dropStaleLinks() {
	for id, l := range c.links {
		if l.to != c.byRaftID(id) {
			delete(c.links, id)
			c.endingLinks.Go(func() {
				l.drain(c.ctx)
				l.wg.Wait()
				l.snapshotSent(id, false) // one may have been queued
			})
		}
	}
}

// sendByLink has a message of the node sent.
func (c *Controller) sendByLink(m *raftpb.Message) {
	if c.links[m.To] == nil {
		to := c.byRaftID(m.To)
		if to.addr == "" {
			return
		}
		c.addLink(to)
	}
	c.links[m.To].send(m)
}

func (c *Controller) addLink(m member) {
	l := c.loop
	c.links[node.RaftID(m.id)] = &link{to: m, raftID: node.RaftID(m.id), group: c.members.group, from: c.members.self.id,
		fromAddr: c.members.self.addr, client: c.client, log: c.o.Log, ctx: c.ctx,
		unreachable: func(id uint64) {
			l.post(func() {
				l.node.Unreachable(id)
				c.forget(id)
			})
		},
		rejected: func(id uint64) { l.post(func() { l.node.Rejected(id) }) },
		// The verdict on a snapshot has to arrive: without it no more is sent to the member. The loop itself may be the caller.
		snapshotSent: func(id uint64, ok bool) {
			if !l.post(func() { l.node.SnapshotSent(id, ok) }) {
				c.o.Clock.AfterFunc(tickInterval, func() { l.post(func() { l.node.SnapshotSent(id, ok) }) })
			}
		}}
}
