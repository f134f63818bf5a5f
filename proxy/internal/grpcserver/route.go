package grpcserver

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/backend"
)

// maxAddresses and maxHostBytes bound the endpoints of a request, which a route repeats for each queue.
const maxAddresses, maxHostBytes = 64, 255

// pythonRouteDelay lets the Python SDK attach its callback before the route arrives. Otherwise the callback runs on a thread
// without an event loop, cannot open the telemetry stream, and the client fails to start.
const pythonRouteDelay = 50 * time.Millisecond

func (s *Server) queryRoute(c *call, req *v2.QueryRouteRequest) (proto.Message, error) {
	n, err := s.resolve(c, req.Topic, nil)
	if err == nil {
		err = c.mayRoute(n.topic)
	}
	if err != nil {
		return nil, err
	}
	t, endpoints, err := s.route(c, req.Topic, n.topic, req.Endpoints)
	if err != nil {
		return nil, err
	}
	if c.language() == codec.LanguagePython {
		clock.Sleep(clock.System, pythonRouteDelay, nil, c.ctx.Done())
	}
	resp, types := &v2.QueryRouteResponse{Status: statusOK}, acceptedTypes(t)
	for _, q := range t.Brokers {
		broker := &v2.Broker{Name: q.BrokerName, Endpoints: endpoints}
		for id := range cmp.Or(max(readable(q), writable(q)), max(q.ReadQueueNums, q.WriteQueueNums, 1)) {
			resp.MessageQueues = append(resp.MessageQueues, &v2.MessageQueue{Topic: req.Topic, Id: id, Broker: broker,
				Permission: permission(q, id), AcceptMessageTypes: types})
		}
	}
	return resp, nil
}

// queryAssignment gives every consumer all brokers, or all queues if its group consumes in order.
func (s *Server) queryAssignment(c *call, req *v2.QueryAssignmentRequest) (proto.Message, error) {
	n, err := s.consumed(c, req.Topic, req.Group)
	if err != nil {
		return nil, err
	}
	t, endpoints, err := s.route(c, req.Topic, n.topic, req.Endpoints)
	if err != nil {
		return nil, err
	}
	g, err := s.groupOrDefault(c.ctx, n.group)
	if err != nil {
		return nil, err
	}
	resp := &v2.QueryAssignmentResponse{Status: statusOK}
	for _, q := range t.Brokers {
		first, end := int32(0), readable(q)
		if end > 0 && (!g.ConsumeMessageOrderly || isLite(g)) {
			first, end = -1, 0
		}
		for id := first; id < end; id++ {
			resp.Assignments = append(resp.Assignments, &v2.Assignment{MessageQueue: &v2.MessageQueue{Topic: req.Topic, Id: id,
				Permission: permission(q, 0), Broker: &v2.Broker{Name: q.BrokerName, Endpoints: endpoints}}})
		}
	}
	if len(resp.Assignments) == 0 {
		return nil, refuse(v2.Code_FORBIDDEN, "no readable queue in topic %s", req.Topic.Name)
	}
	return resp, nil
}

// groupOrDefault lets a consumer start before its group exists. Its receives report that.
func (s *Server) groupOrDefault(ctx context.Context, name string) (*body.SubscriptionGroupConfig, error) {
	g, err := s.o.Backend.Group(ctx, name)
	if statusOf(err).Code == v2.Code_CONSUMER_GROUP_NOT_FOUND {
		return body.NewSubscriptionGroupConfig(name), nil
	}
	return g, err
}

func (s *Server) route(c *call, topic *v2.Resource, name string, dialled *v2.Endpoints) (*backend.Topic, *v2.Endpoints,
	error) {
	if n := proto.Size(topic); n > 1<<10 {
		return nil, nil, refuse(v2.Code_ILLEGAL_TOPIC, "topic has %d bytes with its resource_namespace, max is 1024", n)
	}
	endpoints, err := s.endpoints(c, dialled)
	if err != nil {
		return nil, nil, err
	}
	t, err := s.o.Backend.Topic(c.ctx, name, true)
	return t, endpoints, err
}

// endpoints returns the address for routes: the configured one, or the one that the client dialled.
func (s *Server) endpoints(c *call, dialled *v2.Endpoints) (*v2.Endpoints, error) {
	switch n := len(dialled.GetAddresses()); {
	case s.cfg.GrpcAccessAddr != "":
		return parseEndpoints(config.WithPort(s.cfg.GrpcAccessAddr, s.port))
	case n == 0:
		return parseEndpoints(config.WithPort(c.metadata(":authority"), s.port))
	case n > maxAddresses:
		return nil, refuse(v2.Code_ILLEGAL_ACCESS_POINT, "endpoints has %d addresses, max is %d", n, maxAddresses)
	}
	out := &v2.Endpoints{Scheme: dialled.Scheme}
	for _, a := range dialled.Addresses {
		if a.Host == "" || len(a.Host) > maxHostBytes || a.Port < 0 || a.Port > math.MaxUint16 {
			return nil, refuse(v2.Code_ILLEGAL_ACCESS_POINT, "endpoints has the bad address %.300q, port %d", a.Host, a.Port)
		}
		if a.Port == 0 || !s.cfg.UseEndpointPortFromRequest {
			a.Port = int32(s.port)
		}
		out.Addresses = append(out.Addresses, &v2.Address{Host: a.Host, Port: a.Port})
	}
	return out, nil
}

func parseEndpoints(addr string) (*v2.Endpoints, error) {
	host, portText, _ := net.SplitHostPort(addr) // both are empty after an error
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || host == "" || len(host) > maxHostBytes {
		return nil, refuse(v2.Code_ILLEGAL_ACCESS_POINT, "endpoints is empty, and %.300q is not host:port", addr)
	}
	scheme := v2.AddressScheme_DOMAIN_NAME
	if ip, _ := netip.ParseAddr(host); ip.Is4() {
		scheme = v2.AddressScheme_IPv4
	} else if ip.Is6() {
		scheme = v2.AddressScheme_IPv6
	}
	return &v2.Endpoints{Scheme: scheme, Addresses: []*v2.Address{{Host: host, Port: int32(port)}}}, nil
}

func readable(q body.QueueData) int32 {
	if q.Perm&codec.PermRead == 0 {
		return 0
	}
	return max(q.ReadQueueNums, 0)
}

func writable(q body.QueueData) int32 {
	if q.Perm&codec.PermWrite == 0 {
		return 0
	}
	return max(q.WriteQueueNums, 0)
}

func permission(q body.QueueData, id int32) v2.Permission {
	switch read, write := id < readable(q), id < writable(q); {
	case read && write:
		return v2.Permission_READ_WRITE
	case read:
		return v2.Permission_READ
	case write:
		return v2.Permission_WRITE
	}
	return v2.Permission_NONE
}

// messageTypes is indexed by the values of its elements.
var messageTypes = []v2.MessageType{v2.MessageType_MESSAGE_TYPE_UNSPECIFIED, v2.MessageType_NORMAL, v2.MessageType_FIFO,
	v2.MessageType_DELAY, v2.MessageType_TRANSACTION, v2.MessageType_LITE, v2.MessageType_PRIORITY}

func acceptedTypes(t *backend.Topic) []v2.MessageType {
	if t.Type == "MIXED" {
		return messageTypes[1:v2.MessageType_LITE] // the others need a topic of their type
	}
	if i := int(v2.MessageType_value[cmp.Or(t.Type, "NORMAL")]); i < len(messageTypes) {
		return messageTypes[i : i+1]
	}
	return messageTypes[:1]
}

func (s *Server) checkType(name string, t *backend.Topic, actual v2.MessageType) error {
	if !s.cfg.EnableTopicMessageTypeCheck || slices.Contains(acceptedTypes(t), actual) || codec.IsRetryTopic(name) ||
		codec.IsDLQTopic(name) {
		return nil
	}
	return refuse(v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "the message.type of topic %s is %s, but the message is %v",
		name, cmp.Or(t.Type, "NORMAL"), actual)
}

// turn returns the next number for a round robin over a topic's queues.
func (s *Server) turn(topic string) uint32 {
	return s.nextQueue[uint32(codec.JavaHash(topic))%uint32(len(s.nextQueue))].Add(1)
}

// writeQueue chooses the queue of a message group, or without one the queue whose turn it is. ok is false if there is none.
func writeQueue(t *backend.Topic, messageGroup []byte, turn uint32) (broker string, id int32, ok bool) {
	if t.Static != nil {
		return staticQueue(t, messageGroup, turn)
	}
	brokers := t.Brokers
	if len(messageGroup) > 0 && t.All != nil {
		brokers = t.All
	}
	var n int32
	for _, q := range brokers {
		n += writable(q)
	}
	id = pickQueue(messageGroup, turn, n)
	for _, q := range brokers {
		if id < writable(q) {
			return q.BrokerName, id, true
		}
		id -= writable(q)
	}
	return "", 0, false
}

func pickQueue(messageGroup []byte, turn uint32, n int32) int32 {
	if len(messageGroup) > 0 {
		return backend.QueueOfKey(messageGroup, n)
	}
	return int32(turn % uint32(max(n, 1)))
}

// staticQueue is writeQueue for a static topic. A message without a group passes over queues that cannot be written.
func staticQueue(t *backend.Topic, messageGroup []byte, turn uint32) (broker string, id int32, ok bool) {
	for i := range uint32(len(t.Static)) {
		q := t.Static[pickQueue(messageGroup, turn+i, int32(len(t.Static)))]
		ok = slices.ContainsFunc(t.Brokers, func(b body.QueueData) bool { return b.BrokerName == q.Broker && writable(b) > 0 })
		if ok || len(messageGroup) > 0 {
			return q.Broker, q.ID, ok
		}
	}
	return "", 0, false
}

// readBroker returns the wanted broker if it is readable, otherwise a random one that is, otherwise "".
func readBroker(t *backend.Topic, wanted string) (name string) {
	seen := 0
	for _, q := range t.Brokers {
		if readable(q) == 0 {
			continue
		}
		if q.BrokerName == wanted {
			return wanted
		}
		if seen++; rand.IntN(seen) == 0 {
			name = q.BrokerName
		}
	}
	return name
}
