package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/hedge"
	"skylark/internal/networks"
	"skylark/internal/protocol"
	"skylark/internal/shared/liveness"
)

// QueryTimeout bounds a query to another server.
const QueryTimeout = 3 * time.Second

// ErrNoRoute means that no name server could be asked.
var ErrNoRoute = errors.New("broker: no route")

// Route returns the route of a topic, with the registered address of each replica.
func (r *Registrar) Route(topicName string) (*body.TopicRouteData, error) {
	return query[body.TopicRouteData](r, codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: topicName})
}

// Members returns the addresses of the live members of this broker's group, by broker id.
func (r *Registrar) Members() (map[int64]string, error) {
	c := r.o.Config.Broker()
	g, err := query[body.GetBrokerMemberGroupResponseBody](r, codec.ReqGetBrokerMemberGroup,
		&codec.GetBrokerMemberGroupRequestHeader{ClusterName: c.BrokerClusterName, BrokerName: c.BrokerName})
	if err != nil || g.BrokerMemberGroup == nil {
		return nil, err
	}
	return g.BrokerMemberGroup.BrokerAddrs, nil
}

// OtherBrokers returns the other registered replica groups of all clusters, by name.
func (r *Registrar) OtherBrokers() (map[string]*body.BrokerData, error) {
	info, err := query[body.ClusterInfo](r, codec.ReqGetBrokerClusterInfo, nil)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(info.BrokerAddrTable, func(name string, d *body.BrokerData) bool {
		return d == nil || name == r.o.Config.Broker().BrokerName
	})
	return info.BrokerAddrTable, nil
}

// TopicsOf lists the topics of a cluster.
func (r *Registrar) TopicsOf(cluster string) ([]string, error) {
	list, err := query[body.TopicList](r, codec.ReqGetTopicsByCluster, &codec.GetTopicsByClusterRequestHeader{Cluster: cluster})
	if err != nil {
		return nil, err
	}
	return list.TopicList, nil
}

// Remembered returns the broker names that some name server knows, even those that are down. Java's list none.
func (r *Registrar) Remembered() (map[string]bool, error) {
	return r.recall("", func(resp *codec.Command, err error) ([]string, error) {
		shares, err := liveness.DecodeShares(resp, err)
		return slices.Collect(maps.Keys(shares)), err
	})
}

// PlacedOn returns the topics in which one of those has writable queues.
func (r *Registrar) PlacedOn(broker string) (map[string]bool, error) {
	return r.recall(broker, func(resp *codec.Command, err error) (topics []string, _ error) {
		if err == nil && resp.Get(liveness.Shares) != "" {
			err = json.Unmarshal(resp.Body, &topics)
		}
		return topics, err
	})
}

// recall joins the answers of all name servers, because one may have lost its disk.
func (r *Registrar) recall(broker string, decode func(*codec.Command, error) ([]string, error)) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(r.ctx, QueryTimeout)
	defer cancel()
	answers, failures := hedge.All(ctx, r.servers.Addrs(), func(ctx context.Context, addr string) ([]string, error) {
		req := liveness.SharesRequest(codec.AutoCreateTopicKey) // those of any topic name all brokers
		req.Set(liveness.PlacedOn, broker)
		return decode(r.client.Do(ctx, addr, req))
	}, 250*time.Millisecond)
	if len(answers) == 0 {
		return nil, cmp.Or(errors.Join(failures...), ErrNoRoute)
	}
	names := map[string]bool{}
	for _, name := range slices.Concat(answers...) {
		names[name] = true
	}
	return names, nil
}

// query asks the name servers until one responds with a body of type B.
func query[B any](r *Registrar, code int, header any) (*B, error) {
	ctx, cancel := context.WithTimeout(r.ctx, QueryTimeout)
	defer cancel()
	b, failures := hedge.First(ctx, r.servers.Addrs(), func(ctx context.Context, addr string) (*B, error) {
		req, b := protocol.NewRequest(code, header), new(B)
		req.Set(networks.ExtDirect, "true")
		answer, err := r.client.Do(ctx, addr, req)
		if err != nil {
			return nil, err
		}
		return b, body.Decode(answer.Body, b)
	})
	if b == nil {
		return nil, cmp.Or(errors.Join(failures...), ErrNoRoute)
	}
	return b, nil
}
