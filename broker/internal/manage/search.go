package manage

import (
	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/search"
	"skylark/store"
)

// Search scans one slice of a queue. It reads as a pull does, so it sees archives and not what a horizon hides.
func (svc *Service) Search(h *insight.SearchHeader, memory *budget.Account) (*search.Slice, error) {
	switch t := svc.o.Topics.Get(h.Topic); {
	case t == nil && !codec.IsLMQ(h.Topic), codec.IsReplicationTopic(h.Topic):
		return nil, refusal.Newf(codec.RespTopicNotExist, "topic %.255q does not exist", h.Topic)
	case !svc.readable(h.Topic):
		return nil, refusal.Newf(codec.RespNoPermission, "the broker or the topic %.255q is not readable", h.Topic)
	}
	slice, err := search.NewSlice(h, svc.o.Clock.Now)
	if err != nil {
		return nil, refusal.Newf(codec.RespInvalidParameter, "%v", err)
	}
	need := search.MaxResultBytes + search.WindowBytes + min(int(svc.o.Config.Store().MaxMessageSize), codec.MaxRecordsBytes)
	if !memory.Enqueue(need) {
		return nil, refusal.Newf(codec.RespSystemBusy, "connectionBufferMaxBytes leaves no room for a search now")
	}
	defer memory.Dequeue(need)
	slice.Pace = giveWay(svc.o.Clock, svc.o.Store.MaxPhyOffset)
	req := store.GetRequest{Topic: h.Topic, QueueID: h.Queue, MaxMsgs: 1, AllowCold: true, Verify: true,
		Filter: sliceFilter{slice}}
	var res store.GetResult
	for !slice.Done() {
		req.Offset = slice.Next
		svc.o.Store.Get(&req, &res)
		res.Messages.Release()
		switch {
		case res.Status == store.GetUnavailable:
			return nil, res.Err
		case req.Offset >= res.MaxOffset:
			slice.Skip(h.To)
		case max(res.NextOffset, slice.Next) <= req.Offset:
			return nil, refusal.Newf(codec.RespSystemError, "offset %d of queue %d cannot be read now", req.Offset, h.Queue)
		default:
			slice.Skip(res.NextOffset)
		}
	}
	return slice, slice.Err
}

// readable reports whether the permissions of the broker and of a topic let consumers read it.
func (svc *Service) readable(topic string) bool {
	t := svc.o.Topics.Get(topic)
	return svc.o.Config.Broker().BrokerPermission&codec.PermRead != 0 && (t == nil || t.Config.Perm&codec.PermRead != 0)
}

// sliceFilter shows the slice every record while the store guards its file. It accepts one only to end the read.
type sliceFilter struct{ slice *search.Slice }

func (sliceFilter) MatchQueueEntry(int64) bool { return true }
func (sliceFilter) NeedsRecord() bool          { return true }

func (f sliceFilter) MatchRecord(rec *codec.Record) bool {
	f.slice.Add(rec)
	return f.slice.Done()
}
