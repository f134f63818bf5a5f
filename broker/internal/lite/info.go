package lite

import (
	"cmp"
	"maps"
	"slices"

	"skylark/broker/group"
	"skylark/codec"
	"skylark/codec/body"
)

// The types of this file are the bodies that mqadmin reads. Times are in ms, and -1 if there is none.

// maxListed bounds their lists.
const maxListed = 10_000

// BrokerInfo has the totals of a broker.
type BrokerInfo struct {
	StoreType     string              `json:"storeType"`
	MaxQueues     int                 `json:"maxLmqNum"`
	Queues        int                 `json:"currentLmqNum"`
	Subscriptions int                 `json:"liteSubscriptionCount"`
	Subscribers   int                 `json:"eventMapSize"`
	AllQueues     int                 `json:"cqTableSize"`
	ExpiryMinutes map[string]int      `json:"topicMeta"` // by parent
	Groups        map[string][]string `json:"groupMeta"` // by parent
}

// BrokerInfo returns the totals.
func (svc *Service) BrokerInfo() *BrokerInfo {
	c := svc.o.Config.Store()
	info := &BrokerInfo{StoreType: string(c.StoreType), MaxQueues: c.MaxLmqConsumeQueueNum, Queues: svc.o.Store.LightQueues(),
		AllQueues: len(svc.o.Store.Topics()), ExpiryMinutes: map[string]int{}, Groups: map[string][]string{}}
	for _, t := range svc.o.Topics.All() {
		if t.IsLite() {
			info.ExpiryMinutes[t.Name] = int(t.LiteExpiry().Minutes())
		}
	}
	for _, g := range svc.o.Groups.All() {
		if parent := g.LiteParent(); parent != "" {
			info.Groups[parent] = append(info.Groups[parent], g.Name)
		}
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	info.Subscriptions, info.Subscribers = svc.count, len(svc.subscribers)
	return info
}

// ParentInfo describes a parent topic.
type ParentInfo struct {
	Topic         string   `json:"topic"`
	ExpiryMinutes int      `json:"ttl"`
	Groups        []string `json:"groups"`
	BrokerQueues  int      `json:"lmqNum"`
	LiteTopics    int      `json:"liteTopicCount"`
}

// ParentInfo describes a parent topic.
func (svc *Service) ParentInfo(name string) (*ParentInfo, error) {
	err := svc.checkParent(name)
	all := svc.BrokerInfo()
	return &ParentInfo{name, all.ExpiryMinutes[name], all.Groups[name], all.Queues, len(Queues(svc.o.Store, name))}, err
}

// Member is a subscribed client.
type Member struct {
	ClientID string `json:"clientId"`
	Group    string `json:"group"`
}

// TopicInfo describes a lite topic.
type TopicInfo struct {
	Parent      string           `json:"parentTopic"`
	LiteTopic   string           `json:"liteTopic"`
	Subscribers []Member         `json:"subscriber"`
	Offsets     body.TopicOffset `json:"topicOffset"`
	Here        bool             `json:"shardingToBroker"`
}

// TopicInfo describes a lite topic.
func (svc *Service) TopicInfo(h *codec.LiteInfoRequestHeader) (*TopicInfo, error) {
	err := svc.checkParent(h.ParentTopic)
	queue, s := codec.LiteQueue(h.ParentTopic, h.LiteTopic), svc.o.Store
	end := s.MaxOffset(queue, 0)
	info := &TopicInfo{Parent: h.ParentTopic, LiteTopic: h.LiteTopic, Here: end > 0, Offsets: body.TopicOffset{MaxOffset: end,
		MinOffset: s.MinOffset(queue, 0), LastUpdateTimestamp: max(s.StoreTimeOf(queue, 0, end-1), 0)}}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	for _, name := range []string{queue, h.ParentTopic} {
		for s := range svc.listeners[name] {
			info.Subscribers = append(info.Subscribers, Member{cmp.Or(s.id, "*"), s.group})
		}
	}
	return info, cmp.Or(err, codec.ValidateLiteTopic(h.LiteTopic))
}

// ClientInfo describes a subscriber. Count is -1 for an unknown one.
type ClientInfo struct {
	Member
	Parent   string   `json:"parentTopic"`
	LastPoll int64    `json:"lastAccessTime"`
	Count    int      `json:"liteTopicCount"`
	Queues   []string `json:"liteTopicSet"`
}

// ClientInfo describes a subscriber.
func (svc *Service) ClientInfo(h *codec.LiteInfoRequestHeader) (*ClientInfo, error) {
	g, err := svc.boundGroup(h.Group, h.ParentTopic)
	if err != nil {
		return nil, err
	}
	info := &ClientInfo{Member: Member{h.ClientID, h.Group}, Parent: g.LiteParent(), LastPoll: -1, Count: -1}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if s := svc.subscribers[keyOf(g, h.ClientID)]; s != nil {
		info.LastPoll, info.Count, info.Queues = s.polled, len(s.queues), first(slices.Sorted(maps.Keys(s.queues)), h.MaxCount)
	}
	return info, nil
}

func first[T any](list []T, n int32) []T { return list[:min(len(list), int(max(n, 0)), maxListed)] }

// Lag is that of a group in one lite topic.
type Lag struct {
	LiteTopic string `json:"liteTopic"`
	Count     int64  `json:"lagCount"`
	Oldest    int64  `json:"earliestUnconsumedTimestamp"`
}

// GroupInfo is the lag of a group, in one lite topic or in all in which it has an offset.
type GroupInfo struct {
	Group     string              `json:"group"`
	Parent    string              `json:"parentTopic"`
	LiteTopic string              `json:"liteTopic"`
	Total     int64               `json:"totalLagCount"`
	Oldest    int64               `json:"earliestUnconsumedTimestamp"`
	Offsets   *body.OffsetWrapper `json:"liteTopicOffsetWrapper"`
	ByCount   []Lag               `json:"lagCountTopK"`
	ByAge     []Lag               `json:"lagTimestampTopK"`
}

// GroupInfo returns the lag of a group.
func (svc *Service) GroupInfo(h *codec.LiteInfoRequestHeader) (*GroupInfo, error) {
	g, err := svc.boundGroup(h.Group, "")
	if err != nil {
		return nil, err
	}
	info, s := &GroupInfo{Group: g.Name, Parent: g.LiteParent(), LiteTopic: h.LiteTopic, Oldest: -1}, svc.o.Store
	var lags []Lag
	for _, queue := range svc.QueuesOf(g) {
		_, name, _ := codec.SplitLiteQueue(queue)
		if h.LiteTopic != "" && name != h.LiteTopic {
			continue
		}
		at, _ := svc.o.Offsets.Query(g.Name, queue, 0)
		at, end := max(at, s.MinOffset(queue, 0)), s.MaxOffset(queue, 0)
		if at < end {
			lags, info.Total = append(lags, Lag{name, int64(end - at), s.StoreTimeOf(queue, 0, at)}), info.Total+int64(end-at)
		}
		if h.LiteTopic != "" {
			info.Offsets = &body.OffsetWrapper{BrokerOffset: end, ConsumerOffset: at,
				LastTimestamp: max(s.StoreTimeOf(queue, 0, at-1), 0)}
		}
	}
	if slices.SortFunc(lags, func(a, b Lag) int { return cmp.Compare(a.Oldest, b.Oldest) }); len(lags) > 0 {
		info.Oldest, info.ByAge = lags[0].Oldest, slices.Clone(first(lags, h.TopK))
	}
	slices.SortFunc(lags, func(a, b Lag) int { return cmp.Compare(b.Count, a.Count) })
	info.ByCount = first(lags, h.TopK)
	return info, nil
}

// QueuesOf returns the lite topics that a group has read or subscribes to. Without a subscriber, it may want any.
func (svc *Service) QueuesOf(g *group.Group) []string {
	var subscribed []string
	wasMember := map[string]bool{} // by client id
	svc.mu.Lock()
	for key, s := range svc.subscribers {
		if key.group == g.Name && key.id != "" {
			subscribed, wasMember[key.id] = slices.AppendSeq(subscribed, maps.Keys(s.queues)), s.member
		}
	}
	svc.mu.Unlock()
	maps.DeleteFunc(wasMember, func(id string, was bool) bool { return was && !svc.o.IsMember(g.Name, id) })
	if len(wasMember) == 0 { // subscriptions outlast their client by minutes
		subscribed = Queues(svc.o.Store, g.LiteParent())
	}
	subscribed = slices.DeleteFunc(subscribed, func(name string) bool { return svc.o.Store.MaxOffset(name, 0) <= 0 })
	names := slices.DeleteFunc(append(subscribed, svc.o.Offsets.TopicsOf(g.Name)...), func(name string) bool {
		parent, _, _ := codec.SplitLiteQueue(name)
		return parent != g.LiteParent()
	})
	slices.Sort(names)
	return slices.Compact(names)
}
