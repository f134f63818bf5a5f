package cluster

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/slave"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// Without state records, that is with Java or an earlier release on either side, topics reach a slave in three ways:
//
//   - The slave copies the table and the deletions before each replication connection, and periodically.
//   - After a change the master has its Skylark slaves copy them, and waits for that if sends wait for slaves too.
//   - If neither was in time, or the master is Java's, the slave derives the topic from the queues in its log.

// topicSyncTimeout bounds how long a change of topics, or a replication connection, waits for the copy of the table.
func (node *Node) topicSyncTimeout() time.Duration {
	return cmp.Or(node.o.TopicSyncTimeout, time.Second)
}

// PushTopics puts the changes of the tables into the log, and has the slaves that poll copy the topics.
func (node *Node) PushTopics(wait bool) { node.push(codec.ReqUpdateAndCreateTopicList, wait) }

// PushGroups has them copy the subscription groups too.
func (node *Node) PushGroups(wait bool) {
	node.push(codec.ReqUpdateAndCreateSubscriptionGroupList, wait)
}

// PushModes has them copy the request modes too, and waits.
func (node *Node) PushModes() { node.push(codec.ReqSetMessageRequestMode, true) }

// push sends an empty request whose code names the table. It does not wait for a slave that was too slow the last time.
func (node *Node) push(code int, wait bool) {
	if node.o.Self.IsSlave() {
		return
	}
	if err := node.o.State.Sync(); err != nil {
		node.o.Log.Warn("a change of tables is not in the log yet", "error", err)
	}
	var wg sync.WaitGroup
	for _, f := range node.followers.list() {
		if !f.polls {
			continue
		}
		req := codec.NewRequest(code)
		if !wait || f.late.Load() {
			_ = node.o.Server.Oneway(f.conn, req) // a slave that has lost its connection copies the table with the next one
			continue
		}
		wg.Add(1)
		node.o.Server.CallAsync(f.conn, req, node.topicSyncTimeout(), func(resp *codec.Command, err error) {
			defer wg.Done()
			if err == nil {
				err = client.Check(req, resp)
			}
			if err != nil {
				f.late.Store(true)
				node.o.Log.Warn("a slave has not confirmed a change of tables", "remote", f.conn.RemoteAddr(), "error", err)
			}
		})
	}
	wg.Wait()
}

// topicSyncs gathers requests for a copy of the topics, so that one copy serves all that came before it began.
type topicSyncs struct {
	wake chan struct{}
	mu   sync.Mutex
	next *topicSync
	// These tables have changed on the master, and are copied along.
	groups, modes atomic.Bool
}

// note takes the code of a master's push, and returns false if it is none.
func (t *topicSyncs) note(code int) bool {
	switch code {
	case codec.ReqUpdateAndCreateSubscriptionGroupList:
		t.groups.Store(true)
	case codec.ReqSetMessageRequestMode:
		t.modes.Store(true)
	default:
		return code == codec.ReqUpdateAndCreateTopicList
	}
	return true
}

type topicSync struct {
	done chan struct{}
	ok   bool // set before done is closed
}

// request returns a copy that has not begun yet.
func (t *topicSyncs) request() *topicSync {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next == nil {
		t.next = &topicSync{done: make(chan struct{})}
		t.wake <- struct{}{} // has room: serve takes next only after the signal
	}
	return t.next
}

// serve is called after a receive from wake.
func (t *topicSyncs) serve(copyTopics func() bool) {
	t.mu.Lock()
	s := t.next
	t.next = nil
	t.mu.Unlock()
	s.ok = copyTopics()
	close(s.done)
}

func (t *topicSyncs) copyChanged(ctx context.Context, s *slave.SlaveSynchronize) bool {
	return s.SyncTopics(ctx) && (!t.groups.Swap(false) || s.SyncGroups(ctx)) && (!t.modes.Swap(false) || s.SyncModes(ctx))
}

// refreshTopics copies the master's topics now, and reports whether that succeeded in time.
func (node *Node) refreshTopics(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, node.topicSyncTimeout())
	defer cancel()
	s := node.topicSyncs.request()
	select {
	case <-s.done:
		return s.ok
	case <-ctx.Done():
		return false
	}
}

// TopicsCopied takes what came with the master's table; see slave.Options.
func (node *Node) TopicsCopied(version body.DataVersion, deletions map[string]codec.PhyOffset) (deleted bool, err error) {
	node.topicsAsOf.Store(version.Timestamp)
	return node.o.FollowDeletions(deletions)
}

// CatchUpTopics completes a slave's topic table from its master and from its log.
func (node *Node) CatchUpTopics() {
	node.refreshTopics(node.o.Registrar.Context())
	node.o.State.CatchUp()
	node.adoptTopics()
}

// AdoptTopic adds the queues of one topic that the log has and the table lacks.
func (node *Node) AdoptTopic(name string) {
	if c, ok := node.topicFromLog(name); ok {
		node.adopt(c)
	}
}

// adoptTopics adds the topics and queues that the log has and the table has not.
func (node *Node) adoptTopics() {
	// With state records, added queues are in the log before clients learn of them. Only a send that meets a topic while
	// another creates it can come before the record.
	recorded := node.o.State.Logging() && node.o.State.Status().Complete
	var list []body.TopicConfig
	for name := range node.o.Store.UnsortedTopics() {
		if recorded && node.o.Topics.Get(name) != nil {
			continue
		}
		if c, ok := node.topicFromLog(name); ok {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b body.TopicConfig) int { return cmp.Compare(a.TopicName, b.TopicName) })
	node.adopt(list...)
}

func (node *Node) adopt(list ...body.TopicConfig) {
	if len(list) == 0 {
		return
	}
	if err := node.o.Topics.Update(list...); err != nil {
		node.o.Log.Error("topics of the log that the table lacks are not made", "topics", len(list), "error", err)
		return
	}
	node.o.Log.Warn("topics were made of what is in the log: the master had not told them yet", "topics", len(list), "first",
		list[0].TopicName)
}

// topicFromLog returns a configuration that covers the topic's queues, if the table lacks some. Only messages that are newer
// than the table count: older ones belong to a topic or queue that was removed on purpose. It may wait for the disk.
func (node *Node) topicFromLog(name string) (c body.TopicConfig, missing bool) {
	if node.o.Topics.IsSystem(name) || codec.IsLMQ(name) || codec.ValidateTopic(name) != nil {
		return c, false
	}
	c = body.TopicConfig{TopicName: name, Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag}
	var queues int32
	if t := node.o.Topics.Get(name); t != nil {
		c = t.Config
	} else if !codec.IsRetryTopic(name) && !codec.IsDLQTopic(name) {
		queues = int32(node.o.Config.Broker().DefaultTopicQueueNums)
	}
	asOf := node.topicsAsOf.Load()
	if node.link.is(loggingMaster) {
		asOf = node.o.Topics.DataVersion().Timestamp
	}
	for _, id := range node.o.Store.Queues(name) {
		if id >= max(c.ReadQueueNums, c.WriteQueueNums) &&
			node.o.Store.StoreTimeOf(name, id, node.o.Store.MaxOffset(name, id)-1) >= asOf {
			queues, missing = max(queues, id+1), true
		}
	}
	c.ReadQueueNums, c.WriteQueueNums = queues, queues
	return c, missing
}
