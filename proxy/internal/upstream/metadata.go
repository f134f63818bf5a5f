package upstream

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/msgtrace"
	"skylark/internal/shared/resperr"
)

// Topic implements backend.Metadata. It creates no topics.
func (c *Cluster) Topic(ctx context.Context, name string, _ bool) (*backend.Topic, error) {
	r, err := c.routes.getTimely(ctx, name)
	if err != nil {
		return nil, Refusal(err)
	}
	kind, err := c.types.getTimely(ctx, name)
	if err != nil {
		return nil, Refusal(err)
	}
	t := &backend.Topic{Type: kind.messageType, Traced: kind.traced, Brokers: r.withMaster, All: r.placed, Static: r.static}
	if t.Type == "FIFO" || t.Type == "LITE" || len(r.withMaster) == 0 {
		t.Brokers = r.all
	}
	return t, nil
}

// MessageType returns a topic's attribute message.type, or "" if it has none.
func (c *Cluster) MessageType(ctx context.Context, topic string) (string, error) {
	kind, err := c.types.getTimely(ctx, topic)
	return kind.messageType, Refusal(err)
}

// MayBeFIFO reports whether a topic has the type FIFO, or one that the proxy may not read.
func (c *Cluster) MayBeFIFO(ctx context.Context, topic string) (bool, error) {
	kind, err := c.types.getTimely(ctx, topic)
	return kind.messageType == "FIFO" || kind.denied, Refusal(err)
}

// CachedMessageType is MessageType without a wait.
func (c *Cluster) CachedMessageType(topic string) (_ string, known bool) {
	kind, err := c.types.get(noWait, topic)
	return kind.messageType, err == nil
}

// topicKind is the attributes of a topic that concern a proxy.
type topicKind struct {
	messageType string
	traced      bool
	denied      bool // the brokers do not show them to the proxy
}

// noWait has ended, so that a cache only begins to load what it lacks.
var noWait = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Traced implements backend.Metadata.
func (c *Cluster) Traced(topic string) bool {
	kind, err := c.types.get(noWait, topic)
	return err == nil && kind.traced
}

// BrokersOf returns the sorted names of the brokers that have a topic. The result is read-only.
func (c *Cluster) BrokersOf(ctx context.Context, topic string) ([]string, error) {
	r, err := c.routes.get(ctx, topic)
	return r.names, Refusal(err)
}

// ReadableAt is BrokersOf without the brokers that consumers may not read, unless that leaves none.
func (c *Cluster) ReadableAt(ctx context.Context, topic string) (names []string) {
	r, _ := c.routes.get(ctx, topic)
	for _, q := range r.all {
		if q.Perm&codec.PermRead != 0 {
			names = append(names, q.BrokerName)
		}
	}
	if names == nil {
		return r.names
	}
	return names
}

// maxLeaderAge is short, because a client cannot tell the proxy that it has a newer route.
const maxLeaderAge = time.Second

// LeaderOf returns the broker that serves a logical queue of a static topic.
func (c *Cluster) LeaderOf(ctx context.Context, topic string, id int32) (string, error) {
	r, err := c.routes.getRecent(ctx, topic, maxLeaderAge)
	if err != nil {
		return "", Refusal(err)
	}
	if id < 0 || int(id) >= len(r.static) || r.static[id].Broker == "" {
		return "", resperr.Newf(codec.RespNotLeaderForQueue, "no broker leads queue %d of the static topic %s", id, topic)
	}
	return r.static[id].Broker, nil
}

// BrokersOfAny returns the sorted names of the brokers that have one of the topics. It skips topics without a route.
func (c *Cluster) BrokersOfAny(ctx context.Context, topics []string) (names []string) {
	for _, topic := range topics {
		more, _ := c.BrokersOf(ctx, topic)
		names = append(names, more...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// SubscribedTopics lists the topics of a heartbeat's consumers.
func SubscribedTopics(hb *body.HeartbeatData) (topics []string) {
	for _, consumer := range hb.ConsumerDataSet {
		if consumer == nil {
			continue
		}
		for _, s := range consumer.SubscriptionDataSet {
			if s != nil {
				topics = append(topics, s.Topic)
			}
		}
	}
	return topics
}

// RefreshTopic has a topic looked up again soon, because a request for it has failed.
func (c *Cluster) RefreshTopic(name string) {
	c.routes.markStale(name)
	c.types.markStale(name)
}

// ReloadTopic is RefreshTopic after a broker has shown that the route is wrong. It waits briefly for the new one.
func (c *Cluster) ReloadTopic(ctx context.Context, name string) {
	c.RefreshTopic(name)
	_, _ = c.routes.getRecent(ctx, name, 0) // the next request reports a failure
}

// route lists a topic's brokers, sorted by name.
type route struct {
	names           []string
	all, withMaster []body.QueueData
	placed          []body.QueueData // the write queues for message groups, also of brokers that have failed
	static          []backend.StaticQueue
}

func (c *Cluster) loadRoute(topic string) (r route, err error) {
	var data body.TopicRouteData
	resp, err := c.AskNameServers(protocol.NewRequest(codec.ReqGetRouteInfoByTopic,
		&codec.GetRouteInfoRequestHeader{Topic: topic, AcceptStandardJSONOnly: new(true)}))
	if err == nil {
		err = body.Decode(resp.Body, &data)
	}
	if Code(err) == codec.RespTopicNotExist {
		c.types.forget(topic) // the next topic of this name may have another type
	}
	if err != nil {
		return r, missingIf(err, codec.RespTopicNotExist)
	}
	r.static = staticQueues(data.TopicQueueMappingByBroker)
	queues := slices.DeleteFunc(data.QueueDatas, func(q *body.QueueData) bool { return q == nil })
	slices.SortFunc(queues, func(a, b *body.QueueData) int { return strings.Compare(a.BrokerName, b.BrokerName) })
	for _, q := range queues {
		r.names, r.all = append(r.names, q.BrokerName), append(r.all, *q)
		if !(*c.brokers.Load())[q.BrokerName].silent && slices.ContainsFunc(data.BrokerDatas, func(b *body.BrokerData) bool {
			return b != nil && b.BrokerName == q.BrokerName && b.MasterAddr() != ""
		}) {
			r.withMaster = append(r.withMaster, *q)
		}
	}
	s, err := c.loadShares(topic)
	if r.placed = s.place(r.all); err == nil {
		c.noteRoute(topic, r, s)
	}
	return r, err
}

// maxStaticQueues bounds what a route can make the proxy allocate.
const maxStaticQueues = 1 << 16

// staticQueues merges the brokers' mappings of a static topic. While a queue moves, the later epoch counts.
func staticQueues(byBroker map[string]*body.TopicQueueMappingInfo) (queues []backend.StaticQueue) {
	maps.DeleteFunc(byBroker, func(_ string, m *body.TopicQueueMappingInfo) bool { return m == nil })
	for _, name := range slices.SortedFunc(maps.Keys(byBroker), func(a, b string) int {
		return cmp.Compare(byBroker[a].Epoch, byBroker[b].Epoch)
	}) {
		for id := int32(len(queues)); id < min(byBroker[name].TotalQueues, maxStaticQueues); id++ {
			queues = append(queues, backend.StaticQueue{ID: id})
		}
		for id := range byBroker[name].CurrIDMap {
			if id >= 0 && int(id) < len(queues) {
				queues[id].Broker = name
			}
		}
	}
	return queues
}

func (c *Cluster) loadType(topic string) (topicKind, error) {
	r, err := c.routes.get(c.ctx, topic)
	if err != nil {
		return topicKind{}, err
	}
	var absent error
	kind, w, err := askBest(c, r.names, func(via *client.Client, _, addr string) (topicKind, weight, error) {
		t, err := via.TopicConfig(c.ctx, addr, topic)
		if Code(err) == codec.RespTopicNotExist {
			absent = err
			return topicKind{}, lacking, nil
		} else if err != nil {
			return topicKind{}, unanswered, err
		}
		if kind := (topicKind{t.Attributes["message.type"], msgtrace.Enabled(t.Attributes), false}); kind != (topicKind{}) {
			return kind, final, nil
		}
		return topicKind{}, tentative, nil
	})
	switch code := Code(err); {
	case err != nil && c.types.has(topic) && c.types.last(topic) != topicKind{} && !c.types.last(topic).denied:
		return topicKind{}, err // the attributes may be those of the broker that has failed
	case w > lacking:
		return kind, nil
	case !c.Access.Enforced() && (code == codec.RespNoPermission || code == codec.RespSystemError):
		return topicKind{denied: true}, nil // the brokers check signatures, and the proxy only passes them on
	case err == nil:
		return topicKind{}, missing{Refusal(absent)}
	}
	return topicKind{}, err
}

func missingIf(err error, code int) error {
	if Code(err) == code {
		return missing{err}
	}
	return err
}
