package cluster

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/store"
)

const (
	// resignWait is how long a replica may take to catch up with a master whose disk has failed.
	resignWait = 3 * time.Second
	// roomInterval is how often a master looks at what its slaves have said about their disks.
	roomInterval = time.Second
)

// A slave with a full disk copies the log into its reserve, so that the changes of consumers are confirmed. It tells its
// master, which keeps producers from using that reserve up if it depends on the slave.

// diskRoom is what a member knows about the disks of its group.
type diskRoom struct {
	toldFull   atomic.Bool // what this slave has last told its master
	slavesFull atomic.Bool
}

var errSlavesFull = refusal.New(codec.RespServiceNotAvailable,
	"service not available now: the disk is full on the replicas that would have to confirm the message")

func (node *Node) diskFull() bool {
	_, why := node.o.Store.Writable()
	return errors.Is(why, store.ErrDiskFull)
}

// SlavesHaveRoom returns the error for a send to a topic if too few slaves have room for it.
func (node *Node) SlavesHaveRoom(topic string) error {
	if node.room.slavesFull.Load() && !codec.IsRetryTopic(topic) && !codec.IsDLQTopic(topic) {
		return errSlavesFull
	}
	return nil
}

// slavesNeeded is the least number of slaves with which a change is confirmed.
func (node *Node) slavesNeeded() int {
	live := node.haLive()
	if live.AllAckInSyncStateSet && node.controlled != nil { // inSyncReplicas has no effect then
		return max(live.Majority/2, live.MinInSyncReplicas-1)
	}
	return max(live.MinInSyncReplicas-1, live.InSyncReplicas-1, 0)
}

// surveyRoom returns the ids of the slaves that have said that they have room, and whether others are full.
func (node *Node) surveyRoom() (roomy []int64, anyFull bool) {
	full := 0
	for _, f := range node.followers.list() {
		if f.diskFull {
			full++
		} else if slices.Contains(node.Replicas().Role.SyncStateSet, f.id) {
			roomy = append(roomy, f.id)
		}
	}
	refuse := full > 0 && !node.o.Self.IsSlave() && max(len(node.Slaves())-full, len(roomy)) < node.slavesNeeded()
	if node.room.slavesFull.Swap(refuse) != refuse {
		node.o.Log.Warn("the room on the slaves' disks has changed", "fullSlaves", full, "sendsRefused", refuse)
	}
	return roomy, full > 0
}

// resignOnStoreFailure hands the master role to a replica when the store fails, and whenever this disk is full while
// another has room.
func (node *Node) resignOnStoreFailure() {
	t := node.o.Clock.NewTicker(roomInterval)
	defer t.Stop()
	for turn := 0; ; turn++ {
		failed := false
		select {
		case <-node.o.Tasks.Stopping():
			return
		case <-node.o.StoreFailed:
			failed = true
		case <-t.C():
		}
		switch roomy, anyFull := node.surveyRoom(); {
		case node.o.Self.IsSlave():
		case len(roomy) > 0 && node.diskFull():
			node.resign(roomy[turn%len(roomy)])
		case failed && (!anyFull || !node.diskFull() || node.o.Store.NotDurable() != nil):
			node.resign(-1) // RocketMQ's brokers and earlier releases say nothing about their disks
		}
	}
}

func (node *Node) resign(to int64) {
	answer, err := node.HandOver(&codec.HandoverRequestHeader{To: to, WaitMillis: resignWait.Milliseconds()})
	if err != nil {
		node.o.Log.Error("messages cannot be stored here, and no replica takes the role of master", "error", err)
		return
	}
	node.o.Log.Warn("messages cannot be stored here: a replica is master now", "masterId", answer.MasterBrokerID,
		"masterAddr", answer.MasterAddress)
}
