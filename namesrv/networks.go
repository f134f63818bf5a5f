package namesrv

import (
	"cmp"
	"maps"
	"strconv"
	"time"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/networks"
	"skylark/reactor/rpc"
)

// vacancyTime is how long routes keep the fixed address of a master that has gone. A client that asked during the election
// would otherwise have no master until its next query, 30 s later.
const vacancyTime = 10 * time.Second

// direct stands for a network where the registered addresses are wanted.
const direct = ""

// reach is what a broker advertises beside its registered address, by network.
type reach struct {
	own    map[string]string
	master map[string]string // lead to whichever replica is master
}

// vacancy is what remains of a master with fixed addresses.
type vacancy struct {
	addrs map[string]string
	until time.Time // zero until endVacancies has seen it
}

// networkPorts returns the networks by port.
func networkPorts(set *config.Set) map[uint16]string {
	byPort := map[uint16]string{}
	for name, text := range networks.Of(set.Own().NetworkPorts) {
		port, _ := strconv.Atoi(text) // checked with the settings
		byPort[uint16(port)] = name
	}
	return byPort
}

// networkOf returns the network of the port that a request came in on.
func (ns *NameServer) networkOf(r *rpc.Request) string {
	if len(ns.networks) == 0 {
		return networks.Default
	}
	return cmp.Or(ns.networks[r.Conn().LocalAddr().Port()], networks.Default)
}

// decodeNetworks has answered when it is false.
func decodeNetworks(r *rpc.Request, field string, into *map[string]string) bool {
	var err error
	if *into, err = networks.Parse(r.Cmd.Get(field), config.CheckAddr); err != nil {
		r.ReplyError(codec.RespInvalidParameter, "the header field "+strconv.Quote(field)+": "+err.Error())
	}
	return err == nil
}

func (m *RouteInfoManager) setReach(l *live, to reach) {
	if !maps.Equal(l.reach.own, to.own) || !maps.Equal(l.reach.master, to.master) {
		l.reach = to
		m.cache.clear()
	}
}

// replicaAddrs returns the address of each replica in a network. One that has none there keeps its registered address.
func (m *RouteInfoManager) replicaAddrs(b *broker, network string) map[int64]string {
	addrs := maps.Clone(b.data.BrokerAddrs)
	if network != networks.Default {
		for id, addr := range addrs {
			if l := m.brokerLiveTable[addr]; l != nil {
				addrs[id] = cmp.Or(l.reach.own[network], addr)
			}
		}
	}
	return addrs
}

// fixedMasterAddr returns the address that follows the group's master in a network, or "".
func (m *RouteInfoManager) fixedMasterAddr(b *broker, network string) string {
	if l := m.brokerLiveTable[b.data.MasterAddr()]; l != nil {
		return l.reach.master[network]
	}
	return b.vacancy.addrs[network]
}

// vacate is called when l gives up its id. Where a slave acts as master, clients must find that one at once.
func (b *broker) vacate(l *live, eff *Effects) {
	if l.ID != codec.MasterID {
		return
	}
	b.vacancy = vacancy{}
	if l.reach.master != nil && !b.data.EnableActingMaster {
		b.vacancy.addrs, eff.vacated = l.reach.master, true
	}
}

// endVacancies starts the time of new vacancies and ends those that are over. next is zero if none remains.
func (m *RouteInfoManager) endVacancies(now time.Time) (next time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.brokerAddrTable {
		v := &b.vacancy
		if v.addrs == nil {
			continue
		}
		if v.until.IsZero() {
			v.until = now.Add(vacancyTime)
		}
		if !now.Before(v.until) {
			*v = vacancy{}
			m.cache.clear()
		} else if next.IsZero() || v.until.Before(next) {
			next = v.until
		}
	}
	return next
}
