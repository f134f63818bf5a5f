package remoting

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"time"

	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/cluster"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/mirror"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/static"
	"skylark/broker/internal/tasks"
	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/liveness"
	"skylark/internal/shared/reqtable"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// clientProcessor serves HEART_BEAT (34), UNREGISTER_CLIENT (35), CHECK_CLIENT_CONFIG (46),
// GET_CONSUMER_LIST_BY_GROUP (38), LOCK_BATCH_MQ (41), UNLOCK_BATCH_MQ (42), GET_CONSUMER_CONNECTION_LIST (203),
// GET_PRODUCER_CONNECTION_LIST (204), GET_ALL_PRODUCER_INFO (328). In Java: ClientManageProcessor and
// AdminBrokerProcessor.
type clientProcessor struct {
	clients *clients.Service
	cluster *cluster.Node
	durable *durable.Waiter
	mirrors *mirror.Service
	receive *receive.Service
	static  *static.Service
	isOther func(broker string) bool
}

// RebalanceNotifier returns a function that sends NOTIFY_CONSUMER_IDS_CHANGED (40).
func RebalanceNotifier(server *rpc.Server) func(c reactor.Conn, group string) error {
	return func(c reactor.Conn, group string) error {
		req := codec.NewRequest(codec.ReqNotifyConsumerIDsChanged)
		req.Set("consumerGroup", group)
		return server.Oneway(c, req)
	}
}

// heartbeats serves those of producers on the event loop. A consumer's may have to write a group or a topic.
func (p *clientProcessor) heartbeats() reqtable.Handler {
	h := onLoopIf(handle(parseHeartbeat, p.heartbeat), func(_ *rpc.Request, hb *body.HeartbeatData) bool {
		return len(hb.ConsumerDataSet) == 0
	})
	h.MaxLoopBytes = 384
	return h
}

func parseHeartbeat(r *rpc.Request, hb *body.HeartbeatData) bool {
	return decodeBody(r, hb, codec.RespSystemError, "heartbeat")
}

// parseClientBody is parseBody with the error code that Java gives to clients.
func parseClientBody[B any](r *rpc.Request, v *B) bool {
	return decodeBody(r, v, codec.RespSystemError, "request body")
}

func (p *clientProcessor) heartbeat(r *rpc.Request, hb *body.HeartbeatData) response {
	cl := conn.Client{Conn: r.Conn(), Language: r.Cmd.Language, Version: r.Cmd.Version}
	resend, err := p.clients.Heartbeat(cl, hb)
	if err != nil {
		return result(err)
	}
	return response{}.with(codec.ExtSubscriptionChanged, strconv.FormatBool(resend)).with(codec.ExtSupportHeartbeatV2, "true")
}

func (p *clientProcessor) unregister(r *rpc.Request, h *codec.UnregisterClientRequestHeader) response {
	// Clients unregister at the slaves too, which hold copies of their locks.
	if p.clients.Unregister(r.Conn(), h.ClientID, h.ProducerGroup, h.ConsumerGroup) && !p.cluster.Standby() {
		return whenConfirmed(r, p.durable, 0, response{})
	}
	return response{}
}

func (p *clientProcessor) checkConfig(r *rpc.Request, q *body.CheckClientRequestBody) response {
	if r.Cmd.Lookup(liveness.NotServing) != nil {
		return p.probed()
	}
	return result(p.clients.CheckSubscription(q.SubscriptionData))
}

// probed answers a proxy's probe.
func (p *clientProcessor) probed() (resp response) {
	if role := p.cluster.Replicas().Role; role.Master && !p.cluster.Gate().On() {
		resp = resp.with(liveness.MasterEpoch, strconv.Itoa(int(role.Epoch)))
	}
	if p.cluster.CutOff() {
		resp = resp.with(liveness.CutOff, "true")
	}
	if why := p.cluster.Serves(); why != nil {
		resp = resp.with(liveness.NotServing, why.Error())
	}
	return resp
}

func (p *clientProcessor) consumerIDs(r *rpc.Request, h *codec.ConsumerGroupRequestHeader) response {
	ids, err := p.clients.RebalanceIDs(r.Conn(), h.ConsumerGroup)
	return jsonResult(&body.GetConsumerListByGroupResponseBody{ConsumerIDList: ids}, err)
}

func parseLock(r *rpc.Request, req *lock.Request) bool {
	var q body.LockBatchRequestBody
	if !parseClientBody(r, &q) {
		return false
	}
	if q.ConsumerGroup == "" || q.ClientID == "" {
		r.ReplyError(codec.RespInvalidParameter, "consumerGroup or clientId is missing in the request body")
		return false
	}
	*req = lock.Request{Group: q.ConsumerGroup, ClientID: q.ClientID, Queues: q.MQSet}
	return true
}

// locks serves on the event loop, which keeps the order of a connection: a client asks for a queue again without awaiting
// its unlock. Workers get the requests for many queues, those that must go to the source of a mirror, and the locks that
// must end the order of pops or go to the former brokers of a static topic.
func (p *clientProcessor) locks(o *Options, serve func(*rpc.Request, *lock.Request) response) reqtable.Handler {
	h := onLoopIf(handle(parseLock, progress(o, serve)), func(r *rpc.Request, req *lock.Request) bool {
		return !p.mirrors.Refers() && (r.Cmd.Code == codec.ReqUnlockBatchMQ ||
			!p.receive.EndsOrders(req.Group, req.Queues) && !p.static.SharesLock(req))
	})
	h.MaxLoopBytes = 2048
	return h
}

// shareLocks does not wait on the event loop, even if a mirror has just begun to route.
func (p *clientProcessor) shareLocks(r *rpc.Request, req *lock.Request) ([]body.MessageQueue, error) {
	if r.OnLoop() {
		return req.Queues, nil
	}
	return p.mirrors.ShareLocks(r.Cmd.Code, req)
}

func (p *clientProcessor) lock(r *rpc.Request, req *lock.Request) response {
	// A client has only the queues' names to say which broker it means. RocketMQ takes any text for them.
	if !isSharedLock(r) && slices.ContainsFunc(req.Queues, func(q body.MessageQueue) bool { return p.isOther(q.BrokerName) }) {
		return result(errOtherBroker)
	}
	var err error
	if req.Queues, err = p.shareLocks(r, req); err != nil {
		return result(err)
	}
	var held []body.MessageQueue
	if isSharedLock(r) {
		held = p.clients.LockCopies(*req, p.static.HasLeft)
	} else if held = p.clients.Lock(r.Conn(), *req); !r.OnLoop() {
		held = p.lockAtFormerBrokers(r, *req, held)
	}
	resp := jsonBody(&body.LockBatchResponseBody{LockOKMQSet: held})
	if isSharedLock(r) {
		resp = resp.with(static.SharedLockField, "true")
	}
	if r.OnLoop() {
		return resp
	}
	end := p.receive.EndOrders(req.Group, held)
	if end == 0 {
		return resp
	}
	return whenConfirmed(r, p.durable, end, resp)
}

func isSharedLock(r *rpc.Request) bool { return r.Cmd.Get(static.SharedLockField) != "" }

// lockAtFormerBrokers returns those of the queues that the client may keep, and releases the others.
func (p *clientProcessor) lockAtFormerBrokers(r *rpc.Request, req lock.Request, held []body.MessageQueue,
) []body.MessageQueue {
	req.Queues = held
	if req.Queues = p.static.ShareLock(&req); len(req.Queues) > 0 {
		p.static.ShareUnlock(&req)
		p.clients.Unlock(r.Conn(), req)
	}
	return slices.DeleteFunc(held, func(q body.MessageQueue) bool { return slices.Contains(req.Queues, q) })
}

func (p *clientProcessor) unlock(r *rpc.Request, req *lock.Request) response {
	_, _ = p.shareLocks(r, req) // after an error, the lock there expires
	if !isSharedLock(r) {
		p.static.ShareUnlock(req)
	}
	p.clients.Unlock(r.Conn(), *req)
	return response{}
}

func (p *clientProcessor) consumers(_ *rpc.Request, h *codec.ConsumerGroupRequestHeader) response {
	return jsonResult(p.clients.ConsumerConnections(h.ConsumerGroup))
}

func (p *clientProcessor) producers(_ *rpc.Request, h *codec.ProducerGroupRequestHeader) response {
	return jsonResult(p.clients.ProducerConnections(h.ProducerGroup))
}

// SubscriptionAsker returns clients.Options.AskSubscriptions. The answers are parsed in a pool.
func SubscriptionAsker(server *rpc.Server, pool *tasks.Pool) clients.Asker {
	return func(c reactor.Conn, group, clientID string, timeout time.Duration, done func(*body.ConsumerRunningInfo, bool)) {
		req := codec.NewRequest(codec.ReqGetConsumerRunningInfo)
		// Java's clients require a client id and ignore its value. The Go client refuses any but its own.
		id := cmp.Or(clientID, "any")
		codec.EncodeHeader(req, &codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: group, ClientID: id})
		server.CallAsync(c, req, timeout, func(answer *codec.Command, err error) {
			parse := func() {
				var info body.ConsumerRunningInfo
				if body.Decode(answer.Body, &info) != nil {
					info.SubscriptionSet = nil
				}
				done(&info, false)
			}
			switch {
			case err != nil, answer.Code == codec.RespSystemBusy, answer.Code == codec.RespSystemError && clientID == "":
				done(nil, errors.Is(err, rpc.ErrCallTimeout))
			case answer.Code != codec.RespSuccess:
				done(&body.ConsumerRunningInfo{}, false)
			// For 10 s after its first message, the Go client's statistics hold a NaN. It then sends the encoder's error.
			case len(answer.Body) == 0 && answer.Remark != "", !pool.Submit(parse):
				done(nil, false)
			}
		})
	}
}
