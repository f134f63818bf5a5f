package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// memberTimeout bounds the wait for all members of a group. A frozen one must not hold up the page.
const memberTimeout = 800 * time.Millisecond

// Member is a connected producer or consumer.
type Member struct {
	ClientID string `json:"clientId"`
	Address  string `json:"address"`
	Language string `json:"language"`
	Version  string `json:"version"`

	via Broker
}

func memberOf(c *body.Connection, via Broker) Member {
	return Member{c.ClientID, strings.TrimPrefix(c.ClientAddr, "/"), c.Language.String(), codec.VersionName(int(c.Version)),
		via}
}

// Connections returns the members of a group that one broker knows. An offline group is no error.
func (s *Session) Connections(ctx context.Context, b Broker, group string) (body.ConsumerConnection, error) {
	req := Request(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: group})
	members, err := Decode[body.ConsumerConnection](s.Call(ctx, b, req))
	if client.IsResponse(err, codec.RespConsumerNotOnline) {
		err = nil
	}
	return members, err
}

// errEmptyReport is the answer of the Go client for 10 s after its first message of a topic.
var errEmptyReport = errors.New("its report is empty")

// RunningInfo asks a consumer through a broker. A timeout says nothing about the broker, so the connection stays.
func (s *Session) RunningInfo(ctx context.Context, b Broker, h *codec.GetConsumerRunningInfoRequestHeader,
) (*body.ConsumerRunningInfo, error) {
	conn, err := s.Client.Conn(ctx, b.Addr)
	if err != nil {
		return nil, err
	}
	req := s.signed(Request(codec.ReqGetConsumerRunningInfo, h))
	resp, err := conn.Call(ctx, req)
	if err != nil {
		return nil, err
	}
	if resp.Code == codec.RespSuccess && len(resp.Body) == 0 {
		return nil, errEmptyReport
	}
	info, err := Decode[body.ConsumerRunningInfo](resp, client.Check(req, resp))
	return &info, err
}

// addMembers lists the members, and corrects the brokers' view with what the members say themselves.
func (s *Session) addMembers(ctx context.Context, g *Group) error {
	answers, err := Gather(ctx, s, s.Readers, func(b Broker) (body.ConsumerConnection, error) {
		return s.Connections(ctx, b, g.Name)
	})
	g.sharedIDs, g.subscribed = map[string][]string{}, map[string]bool{}
	for _, r := range answers {
		for topic := range r.Value.SubscriptionTable {
			g.subscribed[topic] = true
		}
		addresses := map[string][]string{}
		g.Broadcasting = g.Broadcasting || r.Value.MessageModel == body.Broadcasting
		g.Conflict = cmp.Or(g.Conflict, r.Value.SubscriptionConflict)
		for _, c := range r.Value.ConnectionSet {
			m := memberOf(c, r.Broker)
			g.Members, addresses[m.ClientID] = append(g.Members, m), append(addresses[m.ClientID], m.Address)
			if len(addresses[m.ClientID]) > 1 {
				g.sharedIDs[m.ClientID] = addresses[m.ClientID]
			}
		}
	}
	slices.SortStableFunc(g.Members, func(a, b Member) int { return cmp.Compare(a.ClientID, b.ClientID) })
	g.Members = slices.CompactFunc(g.Members, func(a, b Member) bool { return a.ClientID == b.ClientID })

	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	reports := make([]*body.ConsumerRunningInfo, len(g.Members))
	parallel(len(reports), func(i int) {
		m := g.Members[i]
		h := &codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: g.Name, ClientID: m.ClientID}
		if info, err := s.RunningInfo(ctx, m.via, h); err == nil {
			reports[i] = info
		} else if ctx.Err() != nil {
			s.warnf("client %s did not report its state", m.ClientID)
		}
	})
	s.applyReports(g, reports)
	return err
}

// applyReports takes one report, or nil, for each member.
func (s *Session) applyReports(g *Group, reports []*body.ConsumerRunningInfo) {
	if allPull(reports) { // the broker remembers the pops from before a change of mode
		for i := range g.Queues {
			q := &g.Queues[i]
			q.Popped = q.Popped && (q.firstUnacked != nil || q.ByKey != nil || codec.IsRetryTopic(q.Topic))
		}
	}
	firstID, firstText := "", ""
	for i, info := range reports {
		if info == nil {
			continue
		}
		id, text := g.Members[i].ClientID, subscriptionText(info)
		if firstText == "" {
			firstID, firstText = id, text
		} else if text != "" && text != firstText && g.Conflict == "" {
			g.Conflict = s.textf("clients %s [%s] and %s [%s]", firstID, firstText, id, text)
			g.differing = []string{firstID + " [" + firstText + "]", id + " [" + text + "]"}
		}
		g.ownersKnown = g.ownersKnown || len(info.MQTable) > 0
		for j := range g.Queues {
			g.Queues[j].applyReport(id, info)
		}
	}
}

// allPull reports whether every member has reported, some hold queues, and none pops.
func allPull(reports []*body.ConsumerRunningInfo) bool {
	return !slices.ContainsFunc(reports, func(r *body.ConsumerRunningInfo) bool { return r == nil || len(r.MQPopTable) > 0 }) &&
		slices.ContainsFunc(reports, func(r *body.ConsumerRunningInfo) bool { return len(r.MQTable) > 0 })
}

// shareOwners gives each segment of a static topic's queue the owner of its newest one. Former brokers see only the leader.
func (g *Group) shareOwners() {
	newest := map[body.MessageQueue]*Progress{}
	for i, q := range g.Queues {
		if s := q.segment; s != nil {
			if other := newest[s.Queue]; other == nil || uint64(s.Logical) > uint64(other.segment.Logical) { // -1 comes last
				newest[s.Queue] = &g.Queues[i]
			}
		}
	}
	for i, q := range g.Queues {
		if q.segment != nil {
			g.Queues[i].Owner = cmp.Or(newest[q.segment.Queue].Owner, q.Owner)
		}
	}
}

// reported returns what a member says of the queue, or nil. It names a static topic's logical queues and offsets.
func (p *Progress) reported(info *body.ConsumerRunningInfo) *body.ProcessQueueInfo {
	s := p.segment
	if s == nil || info.MQTable[s.Queue] == nil {
		return info.MQTable[p.key()]
	}
	held := *info.MQTable[s.Queue]
	if s.Logical < 0 || max(held.CommitOffset, held.CachedMsgMinOffset, held.TransactionMsgMin) < s.Logical {
		return &body.ProcessQueueInfo{Dropped: held.Dropped, Locked: held.Locked} // it is still in an earlier segment
	}
	held.CommitOffset += s.Physical - s.Logical
	if held.CachedMsgMinOffset += s.Physical - s.Logical; held.CachedMsgMinOffset >= int64(p.End) {
		held.CachedMsgCount = 0 // they are in a later one
	}
	return &held
}

func (p *Progress) applyReport(clientID string, info *body.ConsumerRunningInfo) {
	held := p.reported(info)
	if p.Popped = p.Popped || len(info.MQPopTable) > 0 && !codec.IsRetryTopic(p.Topic); p.Popped {
		return
	}
	if held == nil || held.Dropped {
		if p.Owner == clientID && len(info.MQTable) > 0 { // it pulled the queue last, but has given it up
			p.Owner = ""
		}
		return
	}
	p.awaited = p.awaited && p.Owner == clientID // a lock outlives its holder
	// Java 5 calls every queue locked, and its pull consumers do not say whether they keep the order.
	p.Owner, p.Ordered = clientID, p.awaited || held.Locked && info.Properties[body.RunningConsumeOrderly] == "true"
	p.busy = held.CachedMsgCount > 0 || held.TransactionMsgCount > 0
	if held.CachedMsgCount > 0 && !p.Ordered {
		p.firstHeld, p.held = codec.QueueOffset(held.CachedMsgMinOffset), int64(held.CachedMsgCount)
	}
	// Clients tell the broker their offsets only every few seconds.
	if ahead := min(held.CommitOffset, int64(p.End)) - int64(p.Committed); ahead > 0 && p.InFlight > 0 {
		// A compacted queue has fewer messages than offsets.
		done := min(ahead, p.Lag, p.InFlight+max(held.CommitOffset-int64(p.delivered), 0))
		p.Committed, p.Lag, p.InFlight = p.Committed+codec.QueueOffset(ahead), p.Lag-done, max(p.InFlight-done, 0)
		p.awaited = false
	}
	if p.Lag == 0 {
		p.LagSeconds = 0
	}
}

func subscriptionText(info *body.ConsumerRunningInfo) string {
	var parts []string
	for _, sub := range info.SubscriptionSet {
		if sub != nil && !codec.IsRetryTopic(sub.Topic) {
			parts = append(parts, sub.Topic+" "+cmp.Or(sub.SubString, body.SubscribeAll))
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}
