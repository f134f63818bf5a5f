package relay

import (
	"slices"
	"strconv"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/innerbatch"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/resperr"
	"skylark/proxy/internal/upstream"
)

var errNoBrokerName = resperr.New(codec.RespVersionNotSupported,
	"Request doesn't have field bname, so the proxy cannot tell which broker it is for; use a newer client")

// forward passes a request to the one broker that it is meant for.
func (s *session) forward(r *request) {
	var err error
	broker, topic := r.destination()
	if isLogical(broker) {
		broker, err = s.leader(r, topic)
	} else if broker == "" {
		if broker, err = s.infer(r, topic); broker != "" && !s.mayPass(r, broker) {
			s.held.queue.add(func() { s.passIfHeld(r, broker) })
			return
		}
	}
	if err != nil {
		r.finish(nil, err)
		return
	}
	s.pass(r, broker)
}

// pass is forward once the broker is settled. Without one it searches.
func (s *session) pass(r *request, broker string) {
	if r.askedOn = s.ends.before(r, broker, true); r.askedOn != nil {
		s.relay(r, broker, r.finish)
		return
	} else if broker != "" {
		r.notePoll(uptime())
		s.relay(r, broker, func(resp *codec.Command, err error) { r.answered(broker, resp, err) })
		return
	}
	switch h := r.args.(type) {
	case *codec.EndTransactionRequestHeader:
		s.searches.add(func() { s.forwardToHolder(r, h.CommitLogOffset, h.MsgID) })
	case *codec.ConsumerSendMsgBackRequestHeader:
		s.searches.add(func() {
			if broker := s.sourceOf(h); broker != "" {
				s.relay(r, broker, r.finish)
			} else {
				s.forwardToHolder(r, h.Offset, h.OriginMsgID)
			}
		})
	default:
		r.finish(nil, errNoBrokerName)
	}
}

// infer returns the broker for a request that names none, or "".
func (s *session) infer(r *request, topic string) (string, error) {
	if broker := s.cluster.SoleBroker(); broker != "" {
		return broker, nil
	}
	topic = strings.Clone(topic)
	anyBroker := s.suitsAnyBroker(r, topic)
	switch broker := s.cluster.OnlyBroker(); {
	case anyBroker && broker != "":
		return broker, nil
	case topic == "":
		return "", nil
	case !anyBroker:
		return s.cluster.OnlyHolder(s.ctx, topic)
	}
	if brokers, _ := s.cluster.BrokersOf(s.ctx, topic); len(brokers) == 1 || r.isReply() && len(brokers) > 0 {
		return brokers[0], nil
	}
	return "", nil
}

// sourceOf returns the only broker from which a failed message can have come, at first or as a retry, or "".
func (s *session) sourceOf(h *codec.ConsumerSendMsgBackRequestHeader) string {
	if h.OriginTopic == "" {
		return ""
	}
	broker, _ := s.cluster.OnlyHolder(s.ctx, strings.Clone(h.OriginTopic)) // after an error, the search decides
	if broker == "" {
		return ""
	}
	retries, err := s.cluster.OnlyHolder(s.ctx, codec.RetryTopic(h.Group))
	if retries != broker && upstream.Code(err) != codec.RespTopicNotExist {
		return ""
	}
	return broker
}

// suitsAnyBroker reports whether a request does no harm at another broker than the one that the client means.
func (s *session) suitsAnyBroker(r *request, topic string) bool {
	if protocol.Is(r.cmd.Code, protocol.Send) {
		ordered, err := s.cluster.MayBeFIFO(s.ctx, topic)
		if upstream.Code(err) == codec.RespTopicNotExist { // a broker may create it, unless one that is down has it
			_, err = s.cluster.OnlyHolder(s.ctx, topic)
			return upstream.Code(err) == codec.RespTopicNotExist
		}
		return err == nil && !ordered
	}
	if r.cmd.Code == codec.ReqEndTransaction {
		// A search without rights would end no transaction at all. The broker compares the transaction's id.
		return s.keepsSignature(r)
	}
	return r.isReply() || r.cmd.Code == codec.ReqQueryMessage
}

func (r *request) isReply() bool {
	return r.cmd.Code == codec.ReqSendReplyMessage || r.cmd.Code == codec.ReqSendReplyMessageV2
}

// isLogical reports whether a broker name is the one that Java's consumers give to all queues of a static topic.
func isLogical(broker string) bool { return strings.HasPrefix(broker, codec.LogicalQueueBrokerPrefix) }

// leader returns the broker for a request that names a logical queue.
func (s *session) leader(r *request, topic string) (string, error) {
	if b, ok := r.args.(*body.LockBatchRequestBody); ok { // a client puts only the queues of one broker together
		if i := slices.IndexFunc(b.MQSet, func(q body.MessageQueue) bool { return !isLogical(q.BrokerName) }); i >= 0 {
			return b.MQSet[i].BrokerName, nil
		}
		return s.cluster.LeaderOf(s.ctx, b.MQSet[0].Topic, b.MQSet[0].QueueID)
	}
	id, err := strconv.ParseInt(access.BorrowField(r.cmd, "queueId"), 10, 32)
	if err != nil || topic == "" {
		return "", errNoBrokerName
	}
	return s.cluster.LeaderOf(s.ctx, topic, int32(id))
}

// forwardToHolder passes a request to the broker that has the message id at a log offset. The Go client names no broker.
func (s *session) forwardToHolder(r *request, at codec.PhyOffset, id string) {
	for _, broker := range s.allBrokers() {
		rec, _ := s.cluster.Record(s.ctx, broker, at) // another broker may have it
		if rec != nil && innerbatch.Named(rec, id) != nil {
			s.relay(r, broker, r.finish)
			return
		}
	}
	r.finish(nil, errNoBrokerName)
}

// destination returns the broker and the topic that a request names. Either may be empty, or point into the request.
func (r *request) destination() (broker, topic string) {
	switch a := r.args.(type) {
	case *codec.SendMessageHeader:
		return access.Borrow(a.BrokerName), access.Borrow(a.Topic)
	case *codec.ConsumerSendMsgBackRequestHeader:
		// Not OriginTopic: a retried message may be on another broker, where the offset would mean another message.
		return a.BrokerName, ""
	case *body.BatchAckMessageRequestBody:
		return a.BrokerName, ""
	case *body.QueryAssignmentRequestBody:
		return "", a.Topic
	case *body.CheckClientRequestBody:
		if a.SubscriptionData != nil {
			return "", a.SubscriptionData.Topic
		}
	case *body.LockBatchRequestBody:
		if len(a.MQSet) > 0 {
			return a.MQSet[0].BrokerName, ""
		}
	}
	return access.BorrowField(r.cmd, codec.ExtBrokerName), access.BorrowField(r.cmd, "topic")
}

func (s *session) send(r *request) {
	if err := s.checkType(r.args.(*codec.SendMessageHeader)); err != nil {
		r.finish(nil, err)
		return
	}
	s.forward(r)
}

// checkType refuses a message that does not fit the type that its topic declares.
func (s *session) checkType(h *codec.SendMessageHeader) error {
	if !s.checksType(h) {
		return nil
	}
	want, _ := s.cluster.MessageType(s.ctx, string(h.Topic)) // the broker decides about unknown topics
	err := typeError(h, want)
	if err != nil {
		s.cluster.RefreshTopic(string(h.Topic))
	}
	return err
}

func (s *session) checksType(h *codec.SendMessageHeader) bool {
	topic := access.Borrow(h.Topic)
	return s.server.o.Config.EnableTopicMessageTypeCheck && !codec.IsRetryTopic(topic) && !codec.IsDLQTopic(topic)
}

func typeError(h *codec.SendMessageHeader, want string) error {
	if want == "" || want == "MIXED" || want == "UNSPECIFIED" {
		return nil
	}
	properties := newBuffer()
	defer properties.free()
	properties.b = h.Properties.AppendValue(properties.b)
	got := messageType(properties.b)
	if _, transferred := codec.LookupProperty(properties.b, codec.PropTransferFlag); got == want || transferred {
		return nil
	} else if want == "NORMAL" && (got == "PRIORITY" || got == "LITE") { // every release has accepted these
		return nil
	}
	return resperr.Newf(codec.RespMessageIllegal, "the topic %s takes messages of type %s, and this one is %s",
		h.Topic, want, got)
}

// unreachable returns the error for a request that has found no connection to its broker.
func (s *session) unreachable(r *request, broker string, err error) error {
	if h, ok := r.args.(*codec.SendMessageHeader); ok {
		return s.cluster.ExplainAbsence(string(h.Topic), broker, err)
	}
	return err
}

func messageType(properties []byte) string {
	var transactional, delayed, grouped, prioritized, lite bool
	for name, value := range codec.EachProperty(properties) {
		switch string(name) {
		case codec.PropTransactionPrepared:
			transactional = transactional || strings.EqualFold(string(value), "true")
		case codec.PropDelayTimeLevel, codec.PropTimerDeliverMs, codec.PropTimerDelaySec, codec.PropTimerDelayMs:
			delayed = true
		case codec.PropShardingKey:
			grouped = true
		case codec.PropPriority:
			prioritized = true
		case codec.PropLiteTopic:
			lite = true
		}
	}
	return backend.KindOf(transactional, delayed, grouped, prioritized, lite).String()
}

// route asks the name servers each time: clients cache routes themselves, and the request may name a zone.
func (s *session) route(r *request) {
	s.routes.add(func() {
		if err := s.ctx.Err(); err != nil {
			r.finish(nil, err)
			return
		}
		resp, err := s.cluster.AskNameServers(r.cmd)
		if err == nil {
			resp.Body, err = s.rewriteRoute(r, resp.Body)
		} else if upstream.Code(err) == codec.RespTopicNotExist {
			s.noteNoRoute(r, r.args.(*codec.GetRouteInfoRequestHeader).Topic, false)
		}
		r.finish(resp, err)
	})
}

// rewriteRoute puts the proxy's address in place of each broker's.
func (s *session) rewriteRoute(r *request, data []byte) ([]byte, error) {
	var route body.TopicRouteData
	if err := body.Decode(data, &route); err != nil {
		return nil, err
	}
	h, addr := r.args.(*codec.GetRouteInfoRequestHeader), s.routeAddr()
	route.QueueDatas = slices.DeleteFunc(route.QueueDatas, func(q *body.QueueData) bool { return q == nil })
	route.BrokerDatas = slices.DeleteFunc(route.BrokerDatas, func(b *body.BrokerData) bool { return b == nil })
	for _, b := range route.BrokerDatas {
		s.cluster.NoteRouted(s.ctx, h.Topic, b.BrokerName)
		for id := range b.BrokerAddrs {
			b.BrokerAddrs[id] = addr
		}
		if len(b.BrokerAddrs) > 0 && s.cluster.ExpectsMaster(b.BrokerName) { // the client keeps this route for 30 s
			b.BrokerAddrs[codec.MasterID] = addr
		}
	}
	clear(route.FilterServerTable)
	if !strings.EqualFold(r.cmd.Get(codec.ExtZoneMode), "true") && !codec.IsRetryTopic(h.Topic) {
		s.cluster.KeepOrderedQueues(s.ctx, h.Topic, addr, &route)
	}
	standard := h.AcceptStandardJSONOnly
	return route.Encode(r.cmd.Version, standard != nil && *standard)
}
