package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
)

// A route query names no client. So a producer counts as moved if its host has asked this cluster for any route, and a
// consumer if its host has asked for that of each topic to which its group subscribes.

const (
	clientsTimeout = 2500 * time.Millisecond
	// queriesPerRequest fit into the body that a name server takes.
	queriesPerRequest = 2000
)

// sourceClient has the queries that it must have made.
type sourceClient struct {
	insight.SourceClient
	queries []referral.Query
}

// AddStragglers adds the clients of the source that have not asked for a route here. It waits for the network.
func (svc *Service) AddStragglers(list *insight.MirrorList) {
	for i := range list.Mirrors {
		if m, r := &list.Mirrors[i], svc.runner(list.Mirrors[i].Name); m.Referral != nil && r != nil && !m.Retired && !m.Ended {
			var err error
			if m.Stragglers, err = r.stragglers(); err != nil {
				m.StragglersUnknown = list.Phrases.Sprintf(shortened, err)
			}
		}
	}
}

func (r *runner) stragglers() (list []insight.SourceClient, _ error) {
	src := r.located.Load()
	if src == nil {
		return nil, errNotConnected
	}
	ctx, cancel := context.WithTimeout(r.ctx, clientsTimeout)
	defer cancel()
	producers, hidden := src.producers(ctx)
	consumers, err := src.consumers(ctx)
	clients, seen := append(producers, consumers...), map[referral.Query]bool{}
	for _, c := range clients {
		for _, q := range c.queries {
			seen[q] = false
		}
	}
	for queries := range slices.Chunk(slices.Collect(maps.Keys(seen)), queriesPerRequest) {
		data, _ := json.Marshal(queries) // plain structs
		answers, failure := r.svc.tellNameServers(ctx, codec.ReqFindRouteQueries, nil, data)
		if len(answers) == 0 {
			return nil, failure
		}
		for _, resp := range answers {
			var found []referral.Query
			err = errors.Join(err, json.Unmarshal(resp.Body, &found))
			for _, q := range found {
				seen[q] = true
			}
		}
	}
	for _, c := range clients {
		if slices.ContainsFunc(c.queries, func(q referral.Query) bool { return !seen[q] }) && len(list) < maxProblems {
			list = append(list, c.SourceClient)
		}
	}
	return list, errors.Join(hidden, err)
}

// newSourceClient takes an address as Java prints it, such as name/10.0.0.1:4711.
func newSourceClient(kind, group, id, addr string, topics ...string) sourceClient {
	addr = addr[strings.LastIndexByte(addr, '/')+1:]
	host := strings.Trim(addr[:max(strings.LastIndexByte(addr, ':'), 0)], "[]")
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	c := sourceClient{SourceClient: insight.SourceClient{Kind: kind, Group: shorten(group), ClientID: shorten(id),
		Address: shorten(addr)}}
	for _, topic := range append(topics, "") {
		c.queries = append(c.queries, referral.Query{Host: host, Topic: topic})
	}
	return c
}

func (s *source) producers(ctx context.Context) (list []sourceClient, _ error) {
	all, err := ask[body.ProducerTableInfo](ctx, s, codec.ReqGetAllProducerInfo)
	for group, members := range all.Data {
		for _, p := range members {
			if p != nil && group != "CLIENT_INNER_PRODUCER" {
				list = append(list, newSourceClient("producer", group, p.ClientID, p.RemoteIP))
			}
		}
	}
	return list, err
}

func (s *source) consumers(ctx context.Context) ([]sourceClient, error) {
	all, err := ask[body.SubscriptionGroupWrapper](ctx, s, codec.ReqGetAllSubscriptionGroupConfig)
	if err != nil {
		return nil, err
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(all.SubscriptionGroupTable)), func(g string) bool {
		return !isUserGroup(g)
	})
	lists, err := collect(ctx, groups, func(group string) (list []sourceClient, _ error) {
		var online body.ConsumerConnection
		data, err := s.do(ctx, codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: group})
		if client.IsResponse(err, codec.RespConsumerNotOnline) {
			return nil, nil
		} else if err == nil {
			err = body.Decode(data, &online)
		}
		topics := slices.DeleteFunc(slices.Collect(maps.Keys(online.SubscriptionTable)), func(topic string) bool {
			return codec.IsRetryTopic(topic) && topic != codec.RetryTopic(group) // brokers add those of POP themselves
		})
		for _, c := range online.ConnectionSet {
			if c != nil {
				list = append(list, newSourceClient("consumer", group, c.ClientID, c.ClientAddr, topics...))
			}
		}
		return list, err
	})
	return slices.Concat(lists...), err
}
