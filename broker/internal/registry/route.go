package registry

import (
	"cmp"
	"context"
	"errors"
	"maps"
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

// Shares returns what each broker name has of a topic, even one that is down. It is nil if the name server remembers none.
func (r *Registrar) Shares(topicName string) (map[string]liveness.Share, error) {
	ctx, cancel := context.WithTimeout(r.ctx, QueryTimeout)
	defer cancel()
	addrs := r.servers.Addrs()
	shares, failures := hedge.First(ctx, addrs, func(ctx context.Context, addr string) (map[string]liveness.Share, error) {
		return liveness.DecodeShares(r.client.Do(ctx, addr, liveness.SharesRequest(topicName)))
	})
	if len(failures) == len(addrs) {
		return nil, cmp.Or(errors.Join(failures...), ErrNoRoute)
	}
	return shares, nil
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
