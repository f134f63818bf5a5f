package namesrv

import (
	"log/slog"
	"maps"

	"skylark/codec"
)

// maxAbsentDrains bounds the drains that are remembered for broker names that are not registered.
const maxAbsentDrains = 1024

// maxDrainMembers is the size from which a drain forgets the members that are not registered.
const maxDrainMembers = 64

// process tells one run of a broker from the next. If the broker does not say when it started, its connection has to do.
type process struct {
	StartMillis int64  `json:"startMillis"`
	conn        uint64 // not saved
}

func (r *Registration) process() process {
	if r.startMillis != 0 {
		return process{StartMillis: r.startMillis}
	}
	return process{conn: r.Conn}
}

// drain hides the write permission of a broker name in all routes. It outlasts the loss of the broker's connection,
// and a restart of the name server.
type drain struct {
	Master  string             `json:"master"`  // the address of the master that was drained
	Members map[string]process `json:"members"` // by address
}

// WipeWritePerm takes the write bit from all topics of a broker name and tells how many it has (205). That holds for later
// topics too, until AddWritePerm or a restart of the master. Of a name that is not registered, it forgets the queues.
func (m *RouteInfoManager) WipeWritePerm(brokerName string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.brokerAddrTable[brokerName]
	if b == nil {
		return m.forgetQueues(brokerName)
	}
	if len(m.drains) >= len(m.brokerAddrTable)+maxAbsentDrains {
		maps.DeleteFunc(m.drains, func(name string, _ *drain) bool { return m.brokerAddrTable[name] == nil })
	}
	d := &drain{Master: b.data.MasterAddr(), Members: map[string]process{}}
	for _, addr := range b.data.BrokerAddrs {
		d.Members[addr] = m.brokerLiveTable[addr].process
	}
	m.drains[b.data.BrokerName] = d
	m.unsaved.Store(true)
	m.cache.clear()
	return len(b.topics)
}

// AddWritePerm sets all topics of a broker name to read and write and tells how many it has (327).
func (m *RouteInfoManager) AddWritePerm(brokerName string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.drains, brokerName)
	m.unsaved.Store(true)
	b := m.brokerAddrTable[brokerName]
	if b == nil {
		return 0
	}
	return m.setPerm(b, func(int32) int32 { return codec.PermRead | codec.PermWrite })
}

// updateDrain ends a drain when a new process registers as master, or at the address of the drained one.
func (m *RouteInfoManager) updateDrain(r *Registration, eff *Effects) {
	switch d := m.drains[r.Name]; {
	case d == nil || d.Members[r.Addr] == r.process():
	case r.ID != codec.MasterID && r.Addr != d.Master:
		maps.DeleteFunc(d.Members, func(addr string, _ process) bool {
			return len(d.Members) >= maxDrainMembers && addr != d.Master && m.brokerLiveTable[addr] == nil
		})
		d.Members[r.Addr] = r.process()
		m.unsaved.Store(true)
	case d.Members[d.Master] == r.process(): // the master has changed its address
		delete(d.Members, d.Master)
		d.Master, d.Members[r.Addr] = r.Addr, r.process()
		m.unsaved.Store(true)
	default:
		delete(m.drains, r.Name)
		m.unsaved.Store(true)
		m.cache.clear()
		eff.note(slog.LevelWarn, "a drained broker has restarted and is writable again", "broker", r.String())
	}
}
