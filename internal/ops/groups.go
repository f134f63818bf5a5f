package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
	"skylark/internal/shared/insight"
)

// GroupArgs name a consumer group.
type GroupArgs struct {
	Group string `json:"group" arg:"GROUP"`
}

// GroupSummary is a row of the list of groups.
type GroupSummary struct {
	Name        string   `json:"name"`
	Members     int      `json:"members"`
	Lag         int64    `json:"lag"`
	LagSeconds  float64  `json:"lagSeconds"`
	OutRate     float64  `json:"outRate"`
	DeadLetters int64    `json:"deadLetters"`
	Topics      []string `json:"topics"`
}

// GroupPage adds the lag of all matching groups to a page of them.
type GroupPage struct {
	Page[*GroupSummary]
	TotalLag int64 `json:"totalLag" table:"-"`
}

type groupTable = map[string]*body.SubscriptionGroupConfig

func (s *Session) groupTable(ctx context.Context, b Broker) (groupTable, error) {
	w, err := Decode[body.SubscriptionGroupWrapper](s.Call(ctx, b, Request(codec.ReqGetAllSubscriptionGroupConfig, nil)))
	return w.SubscriptionGroupTable, err
}

// GroupNames returns the names that the user may list. It ignores errors, since it serves hints and completion.
func (s *Session) GroupNames(ctx context.Context) (names []string) {
	tables, _ := Gather(ctx, s, s.Readers, func(b Broker) (groupTable, error) { return s.groupTable(ctx, b) })
	for _, r := range tables {
		names = slices.AppendSeq(names, maps.Keys(r.Value))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), insight.IsOwnGroup)
}

func (s *Session) unknownGroup(ctx context.Context, name string) error {
	return unknownName("group", name, s.GroupNames(ctx))
}

// groupList is one broker's groups. Those of a Java broker lack members, dead letters and the lag in time.
type groupList struct {
	groups []insight.GroupSummary
	java   bool
}

func (s *Session) groupLists(ctx context.Context) ([]Answer[groupList], error) {
	return Gather(ctx, s, s.Readers, func(b Broker) (l groupList, err error) {
		l.groups, err = decodeInsight[[]insight.GroupSummary](s.Call(ctx, b, Request(codec.ReqListGroups, nil)))
		if l.java = insight.IsUnsupported(err); l.java {
			l.groups, err = s.javaGroups(ctx, b)
		}
		return l, err
	})
}

// GroupListArgs select groups.
type GroupListArgs struct {
	NameListArgs
	DeadLetters bool   `json:"deadLetters" help:"only groups that have a dead-letter topic"`
	Sort        string `json:"sort" default:"lag" help:"sort by name, or in descending order by lag, age, out, members or dead"`
	Reverse     bool   `json:"reverse" help:"reverse the order"`
}

var groupKeys = sortKeys[*GroupSummary]{
	"lag":     func(g *GroupSummary) float64 { return float64(g.Lag) },
	"age":     func(g *GroupSummary) float64 { return g.LagSeconds },
	"out":     func(g *GroupSummary) float64 { return g.OutRate },
	"members": func(g *GroupSummary) float64 { return float64(g.Members) },
	"dead":    func(g *GroupSummary) float64 { return float64(g.DeadLetters) },
}

// ListGroups lists groups, by default those with the largest lag first.
func (s *Session) ListGroups(ctx context.Context, a *GroupListArgs) (*GroupPage, error) {
	order, err := groupKeys.order(cmp.Or(a.Sort, "lag"), a.Reverse, func(g *GroupSummary) string { return g.Name })
	if err != nil {
		return nil, err
	}
	var topics []string
	if a.DeadLetters {
		topics = s.TopicNames(ctx, true)
	}
	lists, err := s.groupLists(ctx)
	brief, cancel := context.WithTimeout(ctx, memberTimeout) // a silent name server must not hold up the page
	defer cancel()
	for _, name := range s.absentBrokers(brief, codec.SelfTestTopic) { // every broker has that topic
		s.warnf("the lag leaves out %s, which is down", name)
	}
	byName, page := map[string]*GroupSummary{}, &GroupPage{}
	for _, r := range lists {
		for _, part := range r.Value.groups {
			_, hasDead := slices.BinarySearch(topics, codec.DLQTopic(part.Name))
			if !a.matches(part.Name) || !a.System && insight.IsOwnGroup(part.Name) || a.DeadLetters && !hasDead {
				continue
			}
			if byName[part.Name] == nil {
				byName[part.Name] = &GroupSummary{Name: part.Name, Topics: []string{}}
			}
			byName[part.Name].add(part)
			page.TotalLag += part.Lag
		}
	}
	all := slices.SortedFunc(maps.Values(byName), order)
	detailed := pageOf(a.ListArgs, all).Items
	if a.Sort == "age" || a.Sort == "members" || a.Sort == "dead" { // Java tells these group by group
		detailed = all
	}
	for _, r := range lists {
		if r.Value.java {
			parallel(len(detailed), func(i int) { detailed[i].add(s.javaGroupDetails(ctx, r.Broker, detailed[i])) })
		}
	}
	slices.SortFunc(all, order)
	page.Page = *pageOf(a.ListArgs, all)
	return page, err
}

func (g *GroupSummary) add(part insight.GroupSummary) {
	g.Members, g.LagSeconds = max(g.Members, part.Members), max(g.LagSeconds, seconds(part.LagMillis))
	g.Lag, g.OutRate, g.DeadLetters = g.Lag+part.Lag, g.OutRate+part.Rate, g.DeadLetters+part.DeadLetters
	g.Topics = append(g.Topics, part.Topics...)
	slices.Sort(g.Topics)
	g.Topics = slices.Compact(g.Topics)
}

// inspect returns one broker's view of a group, with an error of kind NotFound if it has none.
func (s *Session) inspect(ctx context.Context, b Broker, h *insight.GroupHeader) (*insight.Group, error) {
	g, err := decodeInsight[*insight.Group](s.Call(ctx, b, Request(codec.ReqInspectGroup, h)))
	if insight.IsUnsupported(err) {
		return s.inspectJava(ctx, b, h.Group)
	}
	return g, err
}

// inspectAll returns the views of the brokers that know a group. There is at least one.
func (s *Session) inspectAll(ctx context.Context, pick Selector, group string) ([]Answer[*insight.Group], error) {
	views, err := Gather(ctx, s, pick, func(b Broker) (*insight.Group, error) {
		return s.inspect(ctx, b, &insight.GroupHeader{Group: group})
	})
	if err == nil && len(views) == 0 {
		err = s.unknownGroup(ctx, group)
	}
	return views, err
}

// Progress is where a group stands in a queue.
type Progress struct {
	Topic      string            `json:"topic"`
	Broker     string            `json:"broker"`
	Queue      int32             `json:"queue"`
	Committed  codec.QueueOffset `json:"committed"`
	End        codec.QueueOffset `json:"end"`
	Lag        int64             `json:"lag"`
	InFlight   int64             `json:"inFlight"`
	LagSeconds float64           `json:"lagSeconds"`
	Owner      string            `json:"owner"`
	Ordered    bool              `json:"ordered" table:"-"`
	Popped     bool              `json:"popped" table:"-"`
	// Skippable is set in a diagnosis, if the broker itself has seen the message at Committed block an ordered queue.
	Skippable bool `json:"skippable,omitempty" table:"-"`
	// PassedOver is nil unless the members' filters have differed.
	PassedOver *insight.PassedOver `json:"passedOver,omitempty" table:"-"`
	// ByKey is nil unless the queue is consumed in order by key.
	ByKey *insight.KeyOrder `json:"byKey,omitempty" table:"-"`

	// These six are those of insight.Queue.
	unreadable   bool
	damaged      bool
	awaitsCommit bool
	delivered    codec.QueueOffset
	firstUnacked *codec.QueueOffset
	segment      *insight.Segment
	// busy says that a consumer has unfinished messages. The owner's word counts, or else the broker's.
	busy bool
	// firstHeld is the oldest of these, if a concurrent owner has told it.
	firstHeld codec.QueueOffset
	// held is their number then.
	held int64
	// awaited says that the broker has delivered the message at Committed in order, and has not heard that it is finished.
	awaited bool
	// stalled is how long the broker has seen that.
	stalled time.Duration
}

func progressOf(broker string, q insight.Queue, knowsOwners bool) Progress {
	p := Progress{Topic: q.Topic, Broker: broker, Queue: q.ID, Committed: q.Committed, End: q.End, Lag: q.Lag,
		InFlight: q.Lag - q.Ready(), LagSeconds: seconds(q.LagMillis), Owner: q.Owner, Ordered: q.Ordered,
		Popped: q.Popped, PassedOver: q.PassedOver, ByKey: q.ByKey, stalled: time.Duration(q.StalledMillis) * time.Millisecond}
	p.unreadable, p.delivered, p.firstUnacked, p.busy = q.Unreadable, q.Delivered, q.FirstUnacked, p.InFlight > 0
	p.awaited = knowsOwners && p.Ordered && p.busy && (q.FirstUnacked == nil || *q.FirstUnacked == q.Committed)
	p.awaitsCommit, p.damaged, p.segment = q.AwaitsCommit, q.Damaged, q.Segment
	return p
}

func (p *Progress) key() body.MessageQueue {
	return body.MessageQueue{Topic: p.Topic, BrokerName: p.Broker, QueueID: p.Queue}
}

// Subscription is a group's filter for a topic.
type Subscription struct {
	Topic string `json:"topic"`
	insight.Subscription
}

// Group is everything about one consumer group.
type Group struct {
	Name          string         `json:"name"`
	Lag           int64          `json:"lag"`
	LagSeconds    float64        `json:"lagSeconds"`
	OutRate       float64        `json:"outRate"`
	Broadcasting  bool           `json:"broadcasting"`
	Conflict      string         `json:"conflict,omitempty"`
	Config        GroupSpec      `json:"config"`
	Subscriptions []Subscription `json:"subscriptions"`
	Members       []Member       `json:"members"`
	Queues        []Progress     `json:"queues"`

	expiring    []Progress // the queues whose unread messages go soon
	expiry      insight.Expiry
	sharedIDs   map[string][]string // the addresses of each client id that one broker has on several connections
	differing   []string            // the members in Conflict; a broker up to 0.3.0 sends only the sentence
	subscribed  map[string]bool     // unlike Subscriptions, also the topics without queues
	inRate      float64
	sentBack    int64
	hidden      []Progress // see insight.Group
	closed      []Progress // see insight.Group; they have only a topic and a broker
	noBroadcast []string   // the brokers that say MayNotBroadcast
	ownersKnown bool
	mapped      bool                  // see insight.Group
	limits      map[string]rate.Usage // by broker
	masterless  map[string]bool       // the brokers for which a slave has answered

	idsConfirmed bool // see confirmSharedIDs
}

// GetGroup describes a group, with the owner and the lag of each queue.
func (s *Session) GetGroup(ctx context.Context, a *GroupArgs) (*Group, error) {
	views, err := s.inspectAll(ctx, s.Readers, a.Group)
	if err != nil {
		return nil, err
	}
	g := &Group{Name: a.Group, Subscriptions: []Subscription{}, Members: []Member{}, Queues: []Progress{},
		limits: map[string]rate.Usage{}, masterless: map[string]bool{}}
	subscriptions := map[string]insight.Subscription{}
	for _, r := range views {
		if c := r.Value.Config; c != nil && (g.Config.Name == "" || !c.ConsumeEnable) {
			g.Config = groupSpecOf(c)
		}
		maps.Copy(subscriptions, r.Value.Subscriptions)
		g.inRate, g.OutRate, g.sentBack = g.inRate+r.Value.InRate, g.OutRate+r.Value.Rate, g.sentBack+r.Value.SentBack
		for _, q := range r.Value.Hidden {
			g.hidden = append(g.hidden, progressOf(r.Broker.Name, q, false))
		}
		for _, topic := range r.Value.Closed {
			g.closed = append(g.closed, Progress{Topic: topic, Broker: r.Broker.Name})
		}
		if r.Value.MayNotBroadcast {
			g.noBroadcast = append(g.noBroadcast, r.Broker.Name)
		}
		g.limits[r.Broker.Name] = rate.Usage{PerSecond: r.Value.Limit, Held: r.Value.Held, Waiting: r.Value.Waiting}
		g.ownersKnown, g.mapped = g.ownersKnown || r.Value.KnowsOwners, g.mapped || r.Value.Mapped
		g.masterless[r.Broker.Name] = r.Broker.ID != codec.MasterID && s.Broker != r.Broker.Addr
		if g.differing == nil {
			g.differing = r.Value.Differing
		}
		for _, q := range r.Value.Queues {
			g.Queues = append(g.Queues, progressOf(r.Broker.Name, q, r.Value.KnowsOwners))
			if q.Expiry.Soon {
				g.expiring, g.expiry = append(g.expiring, g.Queues[len(g.Queues)-1]), g.expiry.Earlier(q.Expiry)
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(subscriptions)) {
		if !codec.IsRetryTopic(topic) {
			g.Subscriptions = append(g.Subscriptions, Subscription{topic, subscriptions[topic]})
		}
	}
	slices.SortFunc(g.Queues, func(a, b Progress) int {
		retriesLast := cmp.Compare(strings.Count(a.Topic, codec.RetryTopicPrefix), strings.Count(b.Topic, codec.RetryTopicPrefix))
		return cmp.Or(retriesLast, cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Queue, b.Queue))
	})
	g.shareOwners()
	err = s.addMembers(ctx, g)
	for _, q := range g.Queues {
		g.Lag, g.LagSeconds = g.Lag+q.Lag, max(g.LagSeconds, q.LagSeconds)
	}
	return g, err
}
