package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"skylark/broker/internal/horizon"
	"skylark/client"
	"skylark/codec"
)

var errFetchingCompacted = errors.New("broker: the archived topics are copied before the log")

// compactedFetch is the state of a slave's copy of its master's local archive. It uses pulls, which Java answers too.
type compactedFetch struct {
	// failures counts the attempts in a row that have failed.
	failures atomic.Int32
	// doneFor is the logState for which it has succeeded.
	doneFor atomic.Value
}

// logState changes when the log's start moves, or the log is given up.
func (node *Node) logState() [2]int64 {
	return [2]int64{node.o.Store.LogDrops(), int64(node.o.Store.MinPhyOffset())}
}

// maxFetchFailures is when an empty slave goes on to copy the log: a topic that cannot be pulled must not stop replication.
const maxFetchFailures = 3

// fetchCompacted starts a copy in the background if one is due, and reports whether an empty slave should wait for it.
// Waiting keeps it from being elected without those messages.
func (node *Node) fetchCompacted() (wait bool) {
	f, addr, state := &node.compacted, node.master(), node.logState()
	c, topics := node.o.Config, node.o.Tables.Topics
	wanted := horizon.AnyArchived(c, topics) || topics.LongestReserveHours() > 0 && c.Tiered() == nil
	if addr == "" || !node.o.Self.IsSlave() || !wanted || f.doneFor.Load() == state {
		return false
	}
	select {
	case node.compactedDue <- struct{}{}:
	default:
	}
	return f.failures.Load() < maxFetchFailures
}

// serveCompactedFetches makes the copies that fetchCompacted asks for.
func (node *Node) serveCompactedFetches() {
	for f := &node.compacted; ; {
		select {
		case <-node.o.Tasks.Stopping():
			return
		case <-node.compactedDue:
		}
		var err error
		state := node.logState()
		last, done := f.doneFor.Load().([2]int64)
		newLog := !done || last[0] != state[0]
		for _, t := range node.o.Tables.Topics.All() {
			// Any reserve.time may have been longer than an earlier fileReservedTime, so a new log asks for those too.
			archived := horizon.Archived(node.o.Config, t)
			wanted := archived || newLog && horizon.Outlasts(node.o.Config, t, 0) && t.Config.Perm&codec.PermRead != 0
			for id := int32(0); wanted && id < t.Config.ReadQueueNums; id++ {
				err = cmp.Or(err, node.fetchQueue(t.Name, id, archived))
			}
		}
		if err == nil {
			f.doneFor.Store(state)
			f.failures.Store(0)
		} else if f.failures.Add(1) <= maxFetchFailures {
			node.o.Log.Warn("archived topics are not copied from the master yet", "error", err)
		}
	}
}

// fetchQueue copies a queue that is archived, or whose first message the master has outside its log.
func (node *Node) fetchQueue(topic string, queueID int32, archived bool) error {
	ctx, addr := node.o.Registrar.Context(), node.master()
	pull := func(offset int64) (*client.PullResult, error) {
		if addr == "" || addr != node.master() {
			return nil, errNoMaster
		}
		return node.o.Registrar.Client().Pull(ctx, addr, client.PullRequest{Group: codec.ToolsConsumerGroup, Topic: topic,
			QueueID: queueID, QueueOffset: codec.QueueOffset(offset), MaxMsgNums: 1024})
	}
	ends, err := pull(0)
	if err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	log, err := node.masterRange(ctx)
	if err != nil {
		return err
	}
	if !archived {
		first := ends
		for at := codec.QueueOffset(0); len(first.Body) == 0 && at < first.NextBeginOffset; {
			at = first.NextBeginOffset
			if first, err = pull(int64(at)); err != nil {
				return fmt.Errorf("topic %s: %w", topic, err)
			}
		}
		if len(first.Body) == 0 {
			return nil
		}
		rec, err := codec.ParseRecord(first.Body, false)
		if err != nil || log.Min <= rec.PhyOffset && rec.PhyOffset < log.Max {
			return err
		}
	}
	return node.o.Store.FetchCompacted(topic, queueID, ends.MinOffset, ends.MaxOffset, log.Max,
		func(offset int64) ([]byte, int64, error) {
			r, err := pull(offset)
			if err != nil {
				return nil, 0, err
			}
			return r.Body, int64(r.NextBeginOffset), nil
		})
}
