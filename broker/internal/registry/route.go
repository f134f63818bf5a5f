package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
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

// hurriedWait is how long the other name servers have in a hurry, once one has answered.
const hurriedWait = 250 * time.Millisecond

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
	for name := range info.BrokerAddrTable {
		r.others.Store(name, nil)
	}
	return info.BrokerAddrTable, nil
}

// IsOtherBroker reports whether OtherBrokers has ever returned a name. It does not wait.
func (r *Registrar) IsOtherBroker(name string) bool {
	_, listed := r.others.Load(name)
	return listed
}

// KnowsOtherBrokers reports whether IsOtherBroker holds for any name. It does not wait.
func (r *Registrar) KnowsOtherBrokers() bool {
	for range r.others.Range {
		return true
	}
	return false
}

// TopicsOf lists the topics of a cluster.
func (r *Registrar) TopicsOf(cluster string) ([]string, error) {
	list, err := query[body.TopicList](r, codec.ReqGetTopicsByCluster, &codec.GetTopicsByClusterRequestHeader{Cluster: cluster})
	if err != nil {
		return nil, err
	}
	return list.TopicList, nil
}

// Remembered returns the broker names that the name servers know, even those that are down, each with the servers that know
// it. Java's list none, and blank counts those. It asks all, because one may have lost its disk. In a hurry, it leaves out
// the slow ones.
func (r *Registrar) Remembered(hurry bool) (names map[string][]string, blank int, err error) {
	var blanks atomic.Int32
	var waits []time.Duration
	if hurry {
		waits = append(waits, hurriedWait)
	}
	names, err = r.recall(r.servers.Addrs(), "", func(resp *codec.Command, err error) ([]string, error) {
		shares, err := liveness.DecodeShares(resp, err)
		if err == nil && shares == nil {
			blanks.Add(1)
		}
		return slices.Collect(maps.Keys(shares)), err
	}, waits...)
	return names, int(blanks.Load()), err
}

// PlacedOn returns the topics of one of those, unless it is retired, in order. It asks only some name servers.
func (r *Registrar) PlacedOn(broker string, servers []string) ([]string, error) {
	named, err := r.recall(servers, broker, func(resp *codec.Command, err error) (topics []string, _ error) {
		if err == nil && resp.Get(liveness.Shares) != "" {
			err = json.Unmarshal(resp.Body, &topics)
		}
		return topics, err
	})
	return slices.Sorted(maps.Keys(named)), err
}

// recall returns each name in the answers of some name servers, with the servers that have given it.
func (r *Registrar) recall(servers []string, broker string, decode func(*codec.Command, error) ([]string, error),
	waits ...time.Duration) (map[string][]string, error) {
	ctx, cancel := context.WithTimeout(r.ctx, QueryTimeout)
	defer cancel()
	type answer struct {
		addr  string
		names []string
	}
	answers, failures := hedge.All(ctx, servers, func(ctx context.Context, addr string) (answer, error) {
		req := liveness.SharesRequest(codec.AutoCreateTopicKey) // those of any topic name all brokers
		req.Set(liveness.PlacedOn, broker)
		names, err := decode(r.client.Do(ctx, addr, req))
		return answer{addr, names}, err
	}, waits...)
	if len(answers) == 0 {
		return nil, cmp.Or(errors.Join(failures...), ErrNoRoute)
	}
	named := map[string][]string{}
	for _, a := range answers {
		for _, name := range a.names {
			named[name] = append(named[name], a.addr)
		}
	}
	return named, nil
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
