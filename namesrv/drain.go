package namesrv

import (
	"log/slog"
	"maps"

	"skylark/codec"
)

// maxAbsentDrains bounds the drains that are remembered for broker names that are not registered.
const maxAbsentDrains = 1024

// process tells one run of a broker from the next. If the broker does not say when it started, its connection has to do.
type process struct {
	startMillis int64
	conn        uint64
}

func (r *Registration) process() process {
	if r.startMillis != 0 {
		return process{startMillis: r.startMillis}
	}
	return process{conn: r.Conn}
}

// drain hides the write permission of a broker name in all routes. It outlasts the loss of the broker's connection.
type drain struct {
	master  string             // the address of the master that was drained
	members map[string]process // by address
}

// WipeWritePerm takes the write bit from all topics of a broker name and tells how many it has (205). That holds for later
// topics too, until AddWritePerm or a restart of the master.
func (m *RouteInfoManager) WipeWritePerm(brokerName string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.brokerAddrTable[brokerName]
	if b == nil {
		return 0
	}
	if len(m.drains) >= len(m.brokerAddrTable)+maxAbsentDrains {
		maps.DeleteFunc(m.drains, func(name string, _ *drain) bool { return m.brokerAddrTable[name] == nil })
	}
	d := &drain{master: b.data.MasterAddr(), members: map[string]process{}}
	for _, addr := range b.data.BrokerAddrs {
		d.members[addr] = m.brokerLiveTable[addr].process
	}
	m.drains[b.data.BrokerName] = d
	m.cache.clear()
	return len(b.topics)
}

// AddWritePerm sets all topics of a broker name to read and write and tells how many it has (327).
func (m *RouteInfoManager) AddWritePerm(brokerName string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.drains, brokerName)
	b := m.brokerAddrTable[brokerName]
	if b == nil {
		return 0
	}
	return m.setPerm(b, func(int32) int32 { return codec.PermRead | codec.PermWrite })
}

// updateDrain ends a drain when a new process registers as master, or at the address of the drained one.
func (m *RouteInfoManager) updateDrain(r *Registration, eff *Effects) {
	switch d := m.drains[r.Name]; {
	case d == nil || d.members[r.Addr] == r.process():
	case r.ID != codec.MasterID && r.Addr != d.master:
		maps.DeleteFunc(d.members, func(addr string, _ process) bool { return addr != d.master && m.brokerLiveTable[addr] == nil })
		d.members[r.Addr] = r.process()
	default:
		delete(m.drains, r.Name)
		m.cache.clear()
		eff.note(slog.LevelWarn, "a drained broker has restarted and is writable again", "broker", r.String())
	}
}
