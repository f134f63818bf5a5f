package remoting

import (
	"cmp"
	"errors"
	"strconv"

	"skylark/broker/internal/admit"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/local"
	"skylark/broker/internal/static"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/reqtable"
	"skylark/internal/shared/tablesync"
	"skylark/reactor/rpc"
)

// consumerProcessor serves CONSUMER_SEND_MSG_BACK (36), UPDATE_CONSUMER_OFFSET (15), QUERY_CONSUMER_OFFSET (14),
// QUERY_ASSIGNMENT (400), SET_MESSAGE_REQUEST_MODE (401), GET_ALL_MESSAGE_REQUEST_MODE (402). In Java:
// ConsumerManageProcessor, QueryAssignmentProcessor and consumerSendMsgBack.
type consumerProcessor struct {
	consume *consume.Service
	durable *durable.Waiter
	static  staticQueues
}

func (p *consumerProcessor) sendBack(r *rpc.Request, h *codec.ConsumerSendMsgBackRequestHeader) response {
	if r.Cmd.Version < codec.Version349 {
		h.MaxReconsumeTimes = nil
	}
	end, err := p.consume.SendBack(h, r.Cmd.Get("Owner"))
	if err != nil || end == 0 {
		return result(err)
	}
	return whenConfirmed(r, p.durable, end, response{})
}

func fromApacheGo(cmd *codec.Command) bool {
	return cmd.Language == codec.LanguageGo && cmd.Version < codec.Version500
}

// needsPassing reports whether a slave must take a request to its master. Apache's Go client returns the messages of
// orderly consumers to the broker that stored them, whatever its role is now, and never sends a copy itself.
func needsPassing(cmd *codec.Command) bool {
	return cmd.Code == codec.ReqConsumerSendMsgBack && fromApacheGo(cmd)
}

// sendBacks serves a send-back, or passes it on. No send worker waits for the master, since this broker may be the next.
func (p *consumerProcessor) sendBacks(o *Options) reqtable.Handler {
	return withHeader(func(r *rpc.Request, h *codec.ConsumerSendMsgBackRequestHeader) response {
		if !needsPassing(r.Cmd) || !o.Self.IsSlave() {
			return p.sendBack(r, h)
		}
		cmd, from, d := r.Cmd.Clone(), r.Conn().RemoteAddr().Addr(), r.Defer()
		cmd.Language = codec.LanguageJava // package rpc keeps refusals from the Go client
		if !o.Passes.Submit(func() { passedResult(o.Cluster.PassToMaster(cmd, from)).sendDeferred(d) }) {
			return failure(codec.RespSystemBusy, "too many send-backs wait for the master")
		}
		return deferred
	})
}

func passedResult(answer *codec.Command, err error) response {
	if answer == nil {
		return result(cmp.Or(err, error(admit.ErrSlave)))
	}
	return failure(answer.Code, answer.Remark).with(protocol.CauseField, answer.Get(protocol.CauseField))
}

func peerOf(r *rpc.Request) clients.Peer {
	p := clients.Peer{Conn: r.Conn()}
	if text := r.Cmd.Get(local.ExtForwardedConn); text != "" {
		p.Forwarded, _ = strconv.ParseUint(text, 10, 64) // any other text counts as not forwarded
	}
	return p
}

func sentOneway(r *rpc.Request) bool {
	return r.Cmd.Flag&(codec.FlagOneway|codec.FlagRelayedOneway) != 0
}

// commits serves those of clients on the event loop. A slave's may have to write a group, and a rewind a record.
func (p *consumerProcessor) commits(o *Options) reqtable.Handler {
	return onLoopIf(withHeader(progress(o, p.commit)), func(r *rpc.Request, h *codec.UpdateConsumerOffsetRequestHeader) bool {
		physical := *h
		if q, _ := p.static.Resolve(&h.TopicHeader, h.Topic, h.QueueID); q != nil { // commit reports the error
			physical.QueueID, physical.CommitOffset = q.Head.QueueID, q.Head.Physical(h.CommitOffset)
		}
		return r.Cmd.Get(tablesync.ExtFromSlave) == "" && !p.consume.RewindsKeys(&physical)
	})
}

func (p *consumerProcessor) commit(r *rpc.Request, h *codec.UpdateConsumerOffsetRequestHeader) response {
	oneway := sentOneway(r) || fromApacheGo(r.Cmd) // it does not mark its one-way requests
	c, awaited, mayWait := peerOf(r), !sentOneway(r), !r.OnLoop()
	c.Slave = r.Cmd.Get(tablesync.ExtFromSlave) != ""
	if resp, ok := p.static.serve(r, &h.TopicHeader, h.Topic, h.QueueID, func(q *statictopic.Queue) response {
		err := p.consume.CommitLogical(c, q, *h, oneway, mayWait || hasMoved(q))
		if err == nil && hasMoved(q) && awaited { // progress does not see a response from the background
			err = p.durable.Wait(0)
		}
		return result(err)
	}); ok {
		return resp
	}
	return result(p.consume.Commit(c, h, oneway, mayWait))
}

func (p *consumerProcessor) offset(r *rpc.Request, h *codec.QueryConsumerOffsetRequestHeader) response {
	c := peerOf(r)
	answer := func(at codec.QueueOffset, err error) response {
		resp := offsetResult(at, err)
		if resp.code == codec.RespQueryNotFound {
			clients.NoteNoOffset(c.Conn, h.ConsumerGroup, h.Topic, h.QueueID)
		}
		return resp
	}
	query := func(h *codec.QueryConsumerOffsetRequestHeader) (codec.QueueOffset, error) {
		at, err := p.consume.QueryOffset(h)
		if err == nil {
			p.consume.NoteResume(c, h.ConsumerGroup, h.Topic, h.QueueID)
		}
		return at, err
	}
	if resp, ok := p.static.serve(r, &h.TopicHeader, h.Topic, h.QueueID, func(q *statictopic.Queue) response {
		current, err := p.consume.CheckOffsets()
		if err != nil {
			return result(err)
		}
		at, err := p.static.ConsumerOffset(q, *h, query)
		if !current && errors.Is(err, static.ErrNoOffset) {
			err = consume.ErrOffsetsNotCopied
		}
		if err == nil && p.static.IsLocal(q.Head) {
			p.consume.NoteResume(c, h.ConsumerGroup, h.Topic, q.Head.QueueID)
			p.consume.NoteLogicalOffset(h.ConsumerGroup, q, at)
		}
		for _, s := range q.Segments {
			if end := p.consume.PoppedUpTo(h.ConsumerGroup, h.Topic, s.QueueID); err == nil && end > 0 && p.static.IsLocal(s) {
				err = p.durable.Wait(end)
			}
		}
		return answer(at, err)
	}); ok {
		return resp
	}
	resp := answer(query(h))
	if p.static.IsAhead(h.ConsumerGroup, h.Topic, h.QueueID) {
		resp.fields = append(resp.fields, field{static.AheadField, "true"})
	}
	if end := p.consume.PoppedUpTo(h.ConsumerGroup, h.Topic, h.QueueID); end > 0 && resp.code == codec.RespSuccess {
		return whenConfirmed(r, p.durable, end, resp)
	}
	return resp
}

func (p *consumerProcessor) setMode(r *rpc.Request, q *body.SetMessageRequestModeRequestBody) response {
	return result(p.consume.SetRequestMode(q, r.Conn().RemoteAddr()))
}
