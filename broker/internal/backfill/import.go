package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"skylark/broker/internal/horizon"
	"skylark/broker/internal/tasks"
	"skylark/client"
	"skylark/codec"
	"skylark/store"
)

// importQueueEnds stands in for a snapshot under a master that writes none. It applies the master's ends only when the log
// has all records up to them, so they number just the queues that have no record here.
func (svc *Service) importQueueEnds(ctx context.Context) error {
	addr, st := svc.o.Group.Master(), svc.o.Store
	asOf, err := svc.awaitMasterLog(ctx)
	if err != nil {
		return err
	}
	var ends []store.QueueEnd
	for _, t := range svc.o.Topics.All() {
		for id := range max(t.Config.ReadQueueNums, t.Config.WriteQueueNums) {
			if t.Light || st.MaxOffset(t.Name, id) > 0 {
				continue
			}
			next, err := svc.queueEndAt(ctx, addr, t.Name, id)
			if err != nil {
				return fmt.Errorf("the end of queue %d of %s: %w", id, t.Name, err)
			} else if next > 0 {
				ends = append(ends, store.QueueEnd{Topic: t.Name, QueueID: id, Next: next})
			}
		}
	}
	if _, err := svc.awaitMasterLog(ctx); err != nil || addr != svc.o.Group.Master() {
		return cmp.Or(err, errors.New("the master has changed"))
	}
	if err := st.ContinueQueues(ends, asOf); err != nil {
		return err
	}
	return svc.fill.QueueEndsKnown(asOf)
}

// queueEndAt asks for the offset in the store, which for a static topic is not the one that clients see.
func (svc *Service) queueEndAt(ctx context.Context, addr, topic string, queueID int32) (store.QueueOffset, error) {
	answer, err := svc.call(ctx, callTimeout, addr, codec.ReqGetMaxOffset, &struct {
		Topic   string `ext:"topic"`
		QueueID int32  `ext:"queueId"`
		Logical bool   `ext:"lo"`
	}{topic, queueID, false})
	if err != nil {
		return 0, err
	}
	next, err := strconv.ParseInt(answer.Get("offset"), 10, 64)
	return store.QueueOffset(next), err
}

// awaitMasterLog returns the present end of the master's log, once this replica has applied it.
func (svc *Service) awaitMasterLog(ctx context.Context) (store.PhyOffset, error) {
	_, end, err := svc.o.Group.MasterLog(ctx)
	if err == nil && !tasks.AwaitDispatch(ctx, svc.o.Clock, callTimeout, svc.o.Store, end) {
		err = fmt.Errorf("the log has not reached the master's end at %d", end)
	}
	return end, err
}

// importedQueue is a queue of the master with its offsets.
type importedQueue struct {
	topic    string
	id       int32
	from, to store.QueueOffset
}

// importFrom pulls from a foreign master once, and again for each gap.
func (svc *Service) importFrom(ctx context.Context, m *peer, gap store.LogGap) (err error) {
	if gap.Archive || !m.imported {
		err = m.wrap(svc.importArchive(ctx, m.addr, gap))
	}
	if m.imported = err == nil; m.imported {
		err = svc.fill.NoteMerged(&store.ArchiveListing{Member: m.addr})
	}
	m.deferred = !gap.Archive && isDenied(err)
	m.denied = m.denied || m.deferred
	return err
}

// importArchive fills a gap by pulls from a master that lists no segments. The topics must be readable for that.
func (svc *Service) importArchive(ctx context.Context, addr string, gap store.LogGap) error {
	queues, firsts, denied := svc.archivedQueues(ctx, addr)
	if denied != nil && (gap.Archive || !isDenied(denied)) {
		return denied
	}
	logEnd, err := svc.awaitMasterLog(ctx)
	if err != nil {
		return err
	}
	if err := svc.fill.Prune(gap, firsts); err != nil {
		return err
	}
	for _, q := range queues {
		err := svc.o.Store.FetchCompacted(q.topic, q.id, q.from, q.to, logEnd, func(offset int64) ([]byte, int64, error) {
			if !svc.o.Store.CanLead() {
				return nil, 0, errNoRoom
			}
			r, err := svc.pull(ctx, addr, q, store.QueueOffset(offset))
			if err != nil {
				return nil, 0, err
			}
			svc.copied.Add(int64(len(r.Body)))
			return r.Body, int64(r.NextBeginOffset), svc.pace(ctx, len(r.Body))
		})
		if err != nil {
			return fmt.Errorf("topic %s: %w", q.topic, err)
		}
	}
	return cmp.Or(svc.fill.Close(gap), denied)
}

// archivedQueues returns those that the settings archive, or whose first record the master has outside its log, and the
// first record of each. If the error isDenied, it has returned the queues of all other topics.
func (svc *Service) archivedQueues(ctx context.Context, addr string,
) (list []importedQueue, _ *store.ArchiveListing, denied error) {
	logStart, logEnd, err := svc.o.Group.MasterLog(ctx)
	if err != nil {
		return nil, nil, err
	}
	firsts := new(store.ArchiveListing)
	for _, t := range svc.o.Topics.All() {
		archived := horizon.Archived(svc.o.Config, t)
		for id := int32(0); horizon.MayBeArchived(t) && id < t.Config.ReadQueueNums; id++ {
			q := importedQueue{topic: t.Name, id: id}
			r, err := svc.pull(ctx, addr, q, 0)
			for at := store.QueueOffset(0); err == nil && len(r.Body) == 0 && at < r.NextBeginOffset; {
				at = r.NextBeginOffset
				r, err = svc.pull(ctx, addr, q, at)
			}
			if isDenied(err) {
				denied = fmt.Errorf("topic %s: %w", t.Name, err)
				break
			} else if err != nil {
				return nil, nil, fmt.Errorf("topic %s: %w", t.Name, err)
			}
			rec, empty := codec.ParseRecord(r.Body, false)
			if q.from, q.to = r.MinOffset, r.MaxOffset; empty == nil {
				firsts.AddRecord(&rec)
			}
			if archived || empty == nil && (rec.PhyOffset < logStart || rec.PhyOffset >= logEnd) {
				list = append(list, q)
			}
		}
	}
	return list, firsts, denied
}

func (svc *Service) pull(ctx context.Context, addr string, q importedQueue, at store.QueueOffset,
) (*client.PullResult, error) {
	if addr != svc.o.Group.Master() {
		return nil, errors.New("it is no longer the master")
	}
	return svc.client.Pull(ctx, addr, client.PullRequest{Group: codec.ToolsConsumerGroup, Topic: q.topic, QueueID: q.id,
		QueueOffset: at, MaxMsgNums: 1024})
}

// isDenied reports whether the master has refused a pull for the topic's permissions or this replica's rights.
func isDenied(err error) bool {
	refused, ok := errors.AsType[*client.ResponseError](err)
	return ok && refused.Code == codec.RespNoPermission
}
