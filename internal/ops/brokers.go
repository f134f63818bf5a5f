package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// Broker is one process.
type Broker struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
	ID      int64  `json:"id"`
	Addr    string `json:"address"`
}

// String names the broker in errors and plans.
func (b Broker) String() string {
	if b.Name == "" {
		return namelessBroker(b.Addr).Error()
	}
	return fmt.Sprintf("%s (%s)", b.Name, b.Addr)
}

func namelessBroker(addr string) *phrase { return phrasef("broker %s", addr) }

// Brokers returns the selected masters and slaves, sorted.
func (s *Session) Brokers(ctx context.Context) ([]Broker, error) {
	s.lookup.Do(func() {
		if s.brokers, s.failed = s.findBrokers(ctx); s.failed == nil {
			s.brokers, s.failed = s.selectFrom(s.brokers)
		}
	})
	return s.brokers, s.failed
}

func (s *Session) findBrokers(ctx context.Context) (all []Broker, err error) {
	if s.Direct != "" {
		b := Broker{Addr: s.Direct}
		settings, err := s.BrokerSettings(ctx, b)
		if err != nil && !isResponse(err) { // a user may lack the right to read them
			return nil, err
		}
		b.Cluster, b.Name = settings["brokerClusterName"], settings["brokerName"]
		return []Broker{b}, nil
	}
	info, err := Decode[body.ClusterInfo](s.AskNameServers(ctx, Request(codec.ReqGetBrokerClusterInfo, nil)))
	// A name server that has just started knows no broker yet.
	for i := 1; err == nil && len(info.BrokerAddrTable) == 0 && i < len(s.NameServers); i++ {
		info, _ = Decode[body.ClusterInfo](s.Client.Do(ctx, s.NameServers[i], Request(codec.ReqGetBrokerClusterInfo, nil)))
	}
	for name, data := range info.BrokerAddrTable {
		for id, addr := range data.BrokerAddrs {
			all = append(all, Broker{data.Cluster, name, id, addr})
		}
	}
	slices.SortFunc(all, func(a, b Broker) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return all, err
}

func (s *Session) selectFrom(all []Broker) (selected []Broker, err error) {
	var clusters, names []string
	for _, b := range all {
		if clusters = append(clusters, b.Cluster); s.Cluster != "" && b.Cluster != s.Cluster {
			continue
		}
		if names = append(names, b.Name, b.Addr); s.Broker == "" || s.Broker == b.Name || s.Broker == b.Addr {
			selected = append(selected, b)
		}
	}
	switch {
	case s.Cluster != "" && len(names) == 0:
		return nil, unknownName("cluster", s.Cluster, clusters)
	case s.Broker != "" && len(selected) == 0:
		return nil, unknownName("broker", s.Broker, names)
	}
	return selected, nil
}

// Readers returns one broker for each name: the master, or else the first slave.
func (s *Session) Readers(ctx context.Context) ([]Broker, error) {
	all, err := s.Brokers(ctx)
	readers := slices.CompactFunc(slices.Clone(all), func(a, b Broker) bool { return a.Name == b.Name })
	for _, b := range readers {
		if b.ID != codec.MasterID && s.Broker != b.Addr {
			s.warnf("%s has no master", b.Name)
		}
	}
	return readers, err
}

var errNoBroker = errors.New("no broker is registered with the name servers")

// Masters returns the brokers that take changes. There is at least one.
func (s *Session) Masters(ctx context.Context) (masters []Broker, err error) {
	readers, err := s.Readers(ctx)
	for _, b := range readers {
		if b.ID == codec.MasterID {
			masters = append(masters, b)
		} else {
			s.missing(errorf("%s has no master", b.Name))
		}
	}
	if err == nil && len(masters) == 0 {
		err = errors.New("no master is registered with the name servers")
	}
	return masters, err
}

// Only selects the given brokers.
func Only(brokers ...Broker) Selector {
	return func(context.Context) ([]Broker, error) { return brokers, nil }
}

// brokersNamed returns the replicas of a broker name by id, and at least one.
func (s *Session) brokersNamed(ctx context.Context, name string) (replicas []Broker, _ error) {
	all, err := s.Brokers(ctx)
	var known []string
	for _, b := range all {
		if known = append(known, b.Name); b.Name == name {
			replicas = append(replicas, b)
		}
	}
	if err != nil || len(replicas) == 0 {
		return nil, cmp.Or(err, unknownName("broker", name, known))
	}
	return replicas, nil
}
