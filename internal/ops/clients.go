package ops

import (
	"cmp"
	"context"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// Client is a row of the list of clients.
type Client struct {
	Kind  string `json:"kind"`
	Group string `json:"group"`
	Member
}

// ListClients lists the consumers and producers that have sent a heartbeat.
func (s *Session) ListClients(ctx context.Context, a *ListArgs) (*Page[Client], error) {
	lists, err := s.groupLists(ctx)
	var all []Client
	for _, r := range lists {
		all = slices.Concat(all, s.consumersAt(ctx, r.Broker, r.Value), s.producersAt(ctx, r.Broker))
	}
	all = slices.DeleteFunc(all, func(c Client) bool {
		return c.Group == codec.InnerProducerGroup || !a.matches(c.Group, c.ClientID, c.Address)
	})
	order := func(a, b Client) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Group, b.Group), cmp.Compare(a.ClientID, b.ClientID))
	}
	slices.SortStableFunc(all, order)
	return pageOf(*a, slices.CompactFunc(all, func(a, b Client) bool { return order(a, b) == 0 })), err
}

func (s *Session) consumersAt(ctx context.Context, b Broker, l groupList) []Client {
	online := slices.DeleteFunc(l.groups, func(g insight.GroupSummary) bool { return g.Members == 0 && !l.java })
	found := make([][]Client, len(online))
	parallel(len(online), func(i int) {
		members, err := s.Connections(ctx, b, online[i].Name)
		if err != nil {
			s.missing(err)
		}
		for _, c := range members.ConnectionSet {
			found[i] = append(found[i], Client{"consumer", online[i].Name, memberOf(c, b)})
		}
	})
	return slices.Concat(found...)
}

func (s *Session) producersAt(ctx context.Context, b Broker) (list []Client) {
	table, err := Decode[body.ProducerTableInfo](s.Call(ctx, b, Request(codec.ReqGetAllProducerInfo, nil)))
	if err != nil {
		s.missing(err)
	}
	for group, producers := range table.Data {
		for _, p := range producers {
			c := &body.Connection{ClientAddr: p.RemoteIP, ClientID: p.ClientID, Language: p.Language, Version: p.Version}
			list = append(list, Client{"producer", group, memberOf(c, b)})
		}
	}
	return list
}
