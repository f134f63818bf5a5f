package namesrv

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/networks"
)

// Route is what a client gets of a topic, nil if it is not known (Java pickupTopicRouteData). Lists are
// sorted by broker name. The result is the caller's own; mappings are shared and not to be changed.
func (m *RouteInfoManager) Route(topic string) *body.TopicRouteData {
	return m.routeIn(topic, networks.Default)
}

func (m *RouteInfoManager) routeIn(topic, network string) *body.TopicRouteData {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.route(topic, network)
}

// route is called with mu held for reading.
func (m *RouteInfoManager) route(topic, network string) *body.TopicRouteData {
	queues := m.topicQueueTable[topic]
	if len(queues)+len(m.referrals) == 0 {
		return nil
	}
	r := &body.TopicRouteData{FilterServerTable: map[string][]string{}}
	acting := m.settings().SupportActingMaster
	if strings.HasPrefix(topic, codec.SyncBrokerMemberGroupPrefix) { // Java's brokers find their peers by this route
		acting, network = false, direct
	}
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		b := m.brokerAddrTable[name]
		qd, data := queues[name], b.data
		if len(data.BrokerAddrs) == 0 { // its topics are being removed
			continue
		}
		if network != direct && m.isReferred(name, topic) {
			continue
		}
		if m.drains[name] != nil {
			qd.Perm &^= codec.PermWrite
		}
		data.BrokerAddrs = m.replicaAddrs(b, network)
		if addr := m.fixedMasterAddr(b, network); addr != "" {
			data.BrokerAddrs[codec.MasterID] = addr
		}
		if m.filterServers > 0 {
			for _, addr := range data.BrokerAddrs {
				if l := m.brokerLiveTable[addr]; l != nil && len(l.filterServers) > 0 {
					r.FilterServerTable[addr] = slices.Clone(l.filterServers)
				}
			}
		}
		if acting && data.EnableActingMaster && qd.Perm&codec.PermWrite == 0 {
			actAsMaster(data.BrokerAddrs)
		}
		r.QueueDatas = append(r.QueueDatas, &qd)
		r.BrokerDatas = append(r.BrokerDatas, &data)
	}
	if network != direct {
		m.addReferred(r, topic)
	}
	if len(r.QueueDatas) == 0 {
		return nil
	}
	r.TopicQueueMappingByBroker = maps.Clone(m.topicMappings[topic])
	return r
}

// actAsMaster shows the smallest id as master where there is none.
func actAsMaster(addrs map[int64]string) {
	if _, has := addrs[codec.MasterID]; has || len(addrs) == 0 {
		return
	}
	id := slices.Min(slices.Collect(maps.Keys(addrs)))
	addrs[codec.MasterID] = addrs[id]
	delete(addrs, id)
}

// FilterZone keeps the brokers of a zone and those without master, whose slaves anybody may read (Java
// ZoneRouteRPCHook).
func FilterZone(r *body.TopicRouteData, zone string) {
	removed := map[string]bool{}
	r.BrokerDatas = slices.DeleteFunc(r.BrokerDatas, func(b *body.BrokerData) bool {
		_, master := b.BrokerAddrs[codec.MasterID]
		if !master || strings.EqualFold(b.ZoneName, zone) {
			return false
		}
		removed[b.BrokerName] = true
		for _, addr := range b.BrokerAddrs {
			delete(r.FilterServerTable, addr)
		}
		return true
	})
	r.QueueDatas = slices.DeleteFunc(r.QueueDatas,
		func(q *body.QueueData) bool { return removed[q.BrokerName] })
}

// ClusterInfo is all clusters and brokers (106).
func (m *RouteInfoManager) ClusterInfo() *body.ClusterInfo {
	info, _ := m.clusterInfo(direct)
	return info
}

// clusterInfo names no fixed master address: tools and proxies must know which replica they talk to. It also returns
// the data version of each broker name's master.
func (m *RouteInfoManager) clusterInfo(network string) (*body.ClusterInfo, map[string]body.DataVersion) {
	versions := map[string]body.DataVersion{}
	m.mu.RLock()
	defer m.mu.RUnlock()
	c := &body.ClusterInfo{BrokerAddrTable: map[string]*body.BrokerData{},
		ClusterAddrTable: map[string][]string{}}
	for _, b := range m.reachableBrokers() {
		data := b.data
		data.BrokerAddrs = m.replicaAddrs(b, network)
		c.BrokerAddrTable[data.BrokerName] = &data
		c.ClusterAddrTable[data.Cluster] = append(c.ClusterAddrTable[data.Cluster], data.BrokerName)
		if master := m.brokerLiveTable[b.data.MasterAddr()]; master != nil {
			versions[data.BrokerName] = master.version
		}
	}
	return c, versions
}

// reachableBrokers are sorted by name. One whose topics are being removed has no address and is left out.
func (m *RouteInfoManager) reachableBrokers() []*broker {
	all := slices.SortedFunc(maps.Values(m.brokerAddrTable), func(a, b *broker) int {
		return cmp.Compare(a.data.BrokerName, b.data.BrokerName)
	})
	return slices.DeleteFunc(all, func(b *broker) bool { return len(b.data.BrokerAddrs) == 0 })
}

// MemberGroup is the members of a broker name (901); none if it is not known in that cluster.
func (m *RouteInfoManager) MemberGroup(cluster, name string) *body.BrokerMemberGroup {
	m.mu.RLock()
	defer m.mu.RUnlock()
	g := &body.BrokerMemberGroup{Cluster: cluster, BrokerName: name, BrokerAddrs: map[int64]string{}}
	if b := m.brokerAddrTable[name]; b != nil && b.data.Cluster == cluster {
		maps.Copy(g.BrokerAddrs, b.data.BrokerAddrs)
	}
	return g
}

// AllTopics is every topic's name, sorted (206).
func (m *RouteInfoManager) AllTopics() []string {
	return m.topicsIf(func(map[string]body.QueueData) bool { return true })
}

// topicsIf is the sorted names of topics whose queues, by broker name, f wants; never nil.
func (m *RouteInfoManager) topicsIf(f func(queues map[string]body.QueueData) bool) []string {
	m.mu.RLock()
	topics := make([]string, 0, len(m.topicQueueTable))
	for topic, queues := range m.topicQueueTable {
		if f(queues) {
			topics = append(topics, topic)
		}
	}
	m.mu.RUnlock()
	slices.Sort(topics)
	return topics
}

// TopicsByCluster is the topics of a cluster, sorted, none for one that is not known (224). Java lists a
// topic once for each broker name that has it.
func (m *RouteInfoManager) TopicsByCluster(cluster string) []string {
	m.mu.RLock()
	set := map[string]struct{}{}
	for name := range m.clusterAddrTable[cluster] {
		maps.Copy(set, m.brokerAddrTable[name].topics)
	}
	m.mu.RUnlock()
	topics := slices.AppendSeq(make([]string, 0, len(set)), maps.Keys(set))
	slices.Sort(topics)
	return topics
}

// UnitTopics is the topics whose flags satisfy f (311 to 313). Of the brokers that have a topic the first by
// name counts, in Java any.
func (m *RouteInfoManager) UnitTopics(f func(topicSysFlag int32) bool) []string {
	return m.topicsIf(func(queues map[string]body.QueueData) bool {
		first := ""
		for name := range queues {
			if first == "" || name < first {
				first = name
			}
		}
		return f(queues[first].TopicSysFlag)
	})
}

// SystemTopics is the names of all clusters and brokers, which are topics too, and a broker to ask for more
// (304).
func (m *RouteInfoManager) SystemTopics() *body.TopicList { return m.systemTopics(direct) }

func (m *RouteInfoManager) systemTopics(network string) *body.TopicList {
	m.mu.RLock()
	defer m.mu.RUnlock()
	list := &body.TopicList{TopicList: []string{}}
	for _, cluster := range slices.Sorted(maps.Keys(m.clusterAddrTable)) {
		list.TopicList = append(list.TopicList, cluster)
		list.TopicList = slices.AppendSeq(list.TopicList, maps.Keys(m.clusterAddrTable[cluster]))
	}
	slices.Sort(list.TopicList)
	list.TopicList = slices.Compact(list.TopicList)
	if brokers := m.reachableBrokers(); len(brokers) > 0 {
		list.BrokerAddr = m.replicaAddrs(brokers[0], network)[brokers[0].minID()]
	}
	return list
}

// Brokers is the number of registered addresses.
func (m *RouteInfoManager) Brokers() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(m.brokerLiveTable)
}

// Topics is the number of topics.
func (m *RouteInfoManager) Topics() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(m.topicQueueTable)
}
