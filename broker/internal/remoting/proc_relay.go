package remoting

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"skylark/broker/conn"
	"skylark/broker/internal/manage"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/wording"
	"skylark/reactor/rpc"
)

// relayProcessor serves GET_CONSUMER_RUNNING_INFO (307), CONSUME_MESSAGE_DIRECTLY (309),
// INVOKE_BROKER_TO_GET_CONSUMER_STATUS (223), INVOKE_BROKER_TO_RESET_OFFSET (222). In Java: Broker2Client, which passes a
// tool's request on to consumers.
type relayProcessor struct {
	manage     *manage.Service
	consumers  *conn.ConsumerManager
	server     *rpc.Server
	inFlight   *tasks.InFlight
	brokerName string
	log        *slog.Logger
}

// forwardTimeout bounds a call to a client (Java: 10 s).
const forwardTimeout = 10 * time.Second

// statusTimeout bounds the wait for a client's offsets.
const statusTimeout = 5 * time.Second

// copyFields copies the header fields of src to dst, except for credentials, which the receiver could replay,
// and for phrases, which clients have no part in.
func copyFields(dst, src *codec.Command) {
	for i := range src.Fields {
		if key := string(src.Fields[i].Key); key != codec.ExtAccessKey && key != codec.ExtSignature &&
			key != codec.ExtSecurityToken && key != wording.Field {
			dst.Set(key, src.Fields[i].Text())
		}
	}
}

func (p *relayProcessor) runningInfo(r *rpc.Request, h *codec.GetConsumerRunningInfoRequestHeader) response {
	req := codec.NewRequest(r.Cmd.Code)
	copyFields(req, r.Cmd)
	return p.forward(r, h.ConsumerGroup, h.ClientID, req)
}

func (p *relayProcessor) consumeDirectly(r *rpc.Request, h *codec.ConsumeMessageDirectlyRequestHeader) response {
	rec, view, err := p.messageOf(r, h.MsgID)
	if err != nil {
		return result(refusal.Wrap(codec.RespSystemError, err))
	}
	req := codec.NewRequest(r.Cmd.Code)
	copyFields(req, r.Cmd)
	req.Set("brokerName", p.brokerName)
	topicFlag, groupFlag := p.manage.SysFlags(string(view.Topic), h.ConsumerGroup) // the request need not name the topic
	if topicFlag != nil {
		req.SetInt("topicSysFlag", int64(*topicFlag))
	}
	if groupFlag != nil {
		req.SetInt("groupSysFlag", int64(*groupFlag))
	}
	req.Body = rec
	return p.forward(r, h.ConsumerGroup, h.ClientID, req)
}

// messageOf returns the stored record with an offset message id, or without an id the record in the request's body.
func (p *relayProcessor) messageOf(r *rpc.Request, id string) (rec []byte, view codec.Record, err error) {
	switch {
	case id != "":
		_, at, err := codec.ParseOffsetMsgID(id)
		if err != nil {
			return nil, view, wording.Errorf("the header field \"msgId\" is no offset message id: %w", err)
		}
		if rec, err = p.manage.Message(at, false); err != nil {
			return nil, view, wording.Errorf("message %s not found: %w", id, err)
		}
	case len(r.Cmd.Body) > 0:
		rec = r.Cmd.Body
	default:
		return nil, view, errors.New("the header field \"msgId\" is missing, and there is no message in the body")
	}
	if view, err = codec.ParseRecord(rec, true); err != nil {
		return nil, view, wording.Errorf("the message cannot be read: %w", err)
	}
	return rec, view, nil
}

// forward passes a request to a client and its answer back, without a goroutine that waits.
func (p *relayProcessor) forward(r *rpc.Request, groupName, clientID string, req *codec.Command) response {
	var cl *conn.Client
	if cg := p.consumers.Get(groupName); cg != nil {
		cl = cg.Client(clientID)
	}
	if cl == nil {
		return failuref(codec.RespSystemError, "The Consumer <%s> <%s> not online", groupName, clientID)
	}
	if cl.Version < codec.Version318Snapshot {
		return failuref(codec.RespSystemError, "The Consumer <%s> Version <%s> too low to finish, "+
			"please upgrade it to V3_1_8_SNAPSHOT", clientID, codec.VersionName(cl.Version))
	}
	d := r.Defer()
	p.inFlight.Add()
	p.server.CallAsync(cl.Conn, req, forwardTimeout, func(answer *codec.Command, err error) {
		defer p.inFlight.Done()
		switch {
		case errors.Is(err, rpc.ErrCallTimeout):
			failuref(codec.RespConsumeMsgTimeout, "consumer <%s> <%s> Timeout: %v", groupName, clientID, err).sendDeferred(d)
		case err != nil:
			failuref(codec.RespSystemError, "invoke consumer <%s> <%s> Exception: %v", groupName, clientID, err).sendDeferred(d)
		default:
			out := d.Response(answer.Code, answer.Remark)
			out.Body = answer.Body
			copyFields(out, answer)
			_ = d.Reply(out) // the tool may be gone
		}
	})
	return deferred
}

// status asks the members of a group, or one of them, for their offsets, all at once and without a goroutine that
// waits. Those that do not answer are left out, as in Java.
func (p *relayProcessor) status(r *rpc.Request, h *codec.GetConsumerStatusRequestHeader) response {
	var members, ask []*conn.Client
	if cg := p.consumers.Get(h.Group); cg != nil {
		members = cg.Clients()
	}
	if len(members) == 0 {
		return failuref(codec.RespSystemError, "No Any Consumer online in the consumer group: [%s]", h.Group)
	}
	for _, c := range members {
		if c.Version < codec.Version307Snapshot {
			return failuref(codec.RespSystemError, "the client does not support this feature. version=%s",
				codec.VersionName(c.Version))
		}
		if h.ClientAddr == "" || h.ClientAddr == c.ID {
			ask = append(ask, c)
		}
	}
	g := &statusQuery{p: p, h: *h, open: len(ask), table: body.GetConsumerStatusBody{
		ConsumerTable:     map[string]map[body.MessageQueue]codec.QueueOffset{},
		MessageQueueTable: map[body.MessageQueue]codec.QueueOffset{}}}
	if len(ask) == 0 {
		return jsonBody(&g.table)
	}
	g.reply = r.Defer()
	p.inFlight.Add()
	for _, c := range ask {
		req := codec.NewRequest(codec.ReqGetConsumerStatusFromClient)
		codec.EncodeHeader(req, &codec.GetConsumerStatusRequestHeader{Topic: h.Topic, Group: h.Group})
		p.server.CallAsync(c.Conn, req, statusTimeout, func(answer *codec.Command, err error) { g.take(c.ID, answer, err) })
	}
	return deferred
}

// statusQuery collects the responses of the members.
type statusQuery struct {
	p     *relayProcessor
	h     codec.GetConsumerStatusRequestHeader
	reply rpc.Deferred
	mu    sync.Mutex
	open  int
	table body.GetConsumerStatusBody
}

// take records one response, and responds to the tool after the last.
func (g *statusQuery) take(clientID string, answer *codec.Command, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var got body.GetConsumerStatusBody
	switch {
	case err != nil:
	case answer.Code != codec.RespSuccess:
		err = fmt.Errorf("code %d: %s", answer.Code, answer.Remark)
	case len(answer.Body) > 0:
		if err = body.Decode(answer.Body, &got); err == nil {
			g.table.ConsumerTable[clientID] = got.MessageQueueTable
		}
	}
	if err != nil {
		g.p.log.Warn("member did not tell its offsets", "group", g.h.Group, "topic", g.h.Topic, "clientId", clientID,
			"error", err)
	}
	if g.open--; g.open > 0 {
		return
	}
	defer g.p.inFlight.Done()
	jsonBody(&g.table).sendDeferred(g.reply)
}

// resetOffsets sends RESET_CONSUMER_CLIENT_OFFSET (220) to the members, unless the broker resets the offsets itself.
func (p *relayProcessor) resetOffsets(r *rpc.Request, h *codec.ResetOffsetRequestHeader) response {
	reset, err := p.manage.ResetOffsets(h)
	if err != nil {
		return result(err)
	}
	table := reset.Offsets
	forClients, err := resetBody(table, r.Cmd.Language == codec.LanguageCPP)
	if err != nil {
		return result(refusal.Wrap(codec.RespSystemError, err))
	}
	for _, c := range reset.Notify {
		if c.Version < codec.Version307Snapshot {
			return failuref(codec.RespSystemError, "the client does not support this feature. version=%s",
				codec.VersionName(c.Version))
		}
		req := codec.NewRequest(codec.ReqResetConsumerClientOffset)
		codec.EncodeHeader(req, &codec.ResetOffsetRequestHeader{Topic: h.Topic, Group: h.Group, QueueID: -1,
			Timestamp: h.Timestamp})
		req.Body = forClients
		if err := p.server.Oneway(c.Conn, req); err != nil {
			p.log.Warn("member not told to reset its offsets", "group", h.Group, "remote", c.Conn.RemoteAddr(),
				"error", err)
		}
	}
	return jsonBody(&body.ResetOffsetBody{OffsetTable: table})
}

// resetBody is the body of 220; a list for a requester in C++ (Java ResetOffsetBodyForC).
func resetBody(table map[body.MessageQueue]codec.QueueOffset, cpp bool) ([]byte, error) {
	if !cpp {
		return body.Encode(&body.ResetOffsetBody{OffsetTable: table})
	}
	var list body.ResetOffsetBodyForC
	for q, at := range table {
		list.OffsetTable = append(list.OffsetTable, body.MessageQueueForC{BrokerName: q.BrokerName, Offset: at,
			QueueID: q.QueueID, Topic: q.Topic})
	}
	slices.SortFunc(list.OffsetTable, func(a, b body.MessageQueueForC) int {
		return int(a.QueueID) - int(b.QueueID)
	})
	return body.Encode(&list)
}
