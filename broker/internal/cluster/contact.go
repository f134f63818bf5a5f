package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/broker/replicas"
	"skylark/client"
	"skylark/codec"
	"skylark/store"
)

// A replica in controller mode tells the controllers when master and slaves cannot reach each other, so that they can
// replace a master whose heartbeats still arrive. Times are counted in ticks, which a pause of this process does not
// advance.

const (
	contactTick = 250 * time.Millisecond
	// quorumHeartbeat is the longest silence on a healthy replication link of a quorum.
	quorumHeartbeat = 500 * time.Millisecond
	// confirmTime is how long the controllers watch a report before they act on it.
	confirmTime = time.Second
	// firstContactTime is how long a slave may take to connect to a new master.
	firstContactTime = 4 * time.Second
	// lagLimit is how long a master may refuse sends because its slaves lag. A mere backlog is gone by then.
	lagLimit = 10 * time.Second
	// probeInterval is the pause between two probes of the master's client port.
	probeInterval = 500 * time.Millisecond
	// reclaimPause is how long a preferred leader that was replaced as unreachable does not ask for the role.
	reclaimPause = 10 * time.Minute
)

// contact is what the watchers have found.
type contact struct {
	noMasterPort atomic.Int32 // the epoch whose master takes no connection from this slave, or 0
	noLog        atomic.Int32 // the epoch in which this slave has had no replication link for a while, or 0
	reclaimAfter atomic.Int64 // ms
}

// linkWatch follows the replication links during one epoch.
type linkWatch struct {
	epoch      int32
	age        time.Duration // of the role
	heardAt    time.Duration // the age at which the links last worked; 0 = never
	lastRead   int64
	admittedAt time.Duration // the age at which a majority last kept up with this master
	acks       map[int64]slaveProgress
	lostAt     time.Time // when a master lost its slaves; zero while it has them
	// unreachable means that the controllers have answered this master since lostAt.
	unreachable bool
}

type slaveProgress struct {
	ack store.PhyOffset
	at  time.Duration
}

// watchContact starts the watchers.
func (node *Node) watchContact(m *replicas.Service) {
	var w linkWatch
	node.o.Tasks.Every(contactTick, func() { node.reportContact(m, &w) })
	node.o.Tasks.Go(func() { node.probeMaster(m) })
}

// CutOff reports whether this is a slave in controller mode that new messages do not reach,
// because of its links or its disk.
func (node *Node) CutOff() bool {
	role := node.Replicas().Role
	return role.Epoch > 0 && !role.Master &&
		(node.masterUnreachable() || node.contact.noLog.Load() == role.Epoch || !node.o.Store.CanLead())
}

// masterUnreachable reports whether this is a slave in controller mode that cannot connect to its master.
func (node *Node) masterUnreachable() bool {
	epoch := node.contact.noMasterPort.Load()
	return epoch > 0 && epoch == node.Replicas().Role.Epoch
}

// silenceLimit gives an unreachable master as much time as a silent one has.
func (node *Node) silenceLimit() time.Duration {
	return max(tasks.Millis(node.o.Config.Broker().ControllerHeartBeatTimeoutMills)-confirmTime, 3*quorumHeartbeat)
}

func (node *Node) reportContact(m *replicas.Service, w *linkWatch) {
	st := m.Status()
	if st.Role.Epoch != w.epoch {
		if w.unreachable && !st.Role.Master {
			node.contact.reclaimAfter.Store(node.o.Clock.Millis() + reclaimPause.Milliseconds())
		}
		*w = linkWatch{epoch: st.Role.Epoch, acks: map[int64]slaveProgress{}}
	}
	if w.age += contactTick; st.Role.Master {
		node.reportSlaves(m, w, &st)
		return
	}
	if link := node.clientStatus(); link.Activated && link.LastRead != w.lastRead {
		w.lastRead, w.heardAt = link.LastRead, w.age
		node.contact.noLog.Store(0)
	} else if !link.Activated && w.age-w.heardAt >= node.silenceLimit() {
		node.contact.noLog.Store(w.epoch)
	}
	if w.heardAt == 0 && w.age < firstContactTime || !node.o.Store.CanLead() || node.haLive().AsyncLearner {
		m.ReportContact(0, false)
		return
	}
	silent := node.votingReplicas() > 0 && w.age-w.heardAt >= node.silenceLimit()
	m.ReportContact(w.epoch, silent || node.masterUnreachable())
}

// reportSlaves counts a slave that has the whole log or is getting more of it, unless its lag has stopped sends for long.
func (node *Node) reportSlaves(m *replicas.Service, w *linkWatch, st *replicas.Status) {
	for _, s := range node.Slaves() {
		if s.Behind == 0 || s.Ack != w.acks[s.BrokerID].ack {
			w.acks[s.BrokerID] = slaveProgress{s.Ack, w.age}
		}
	}
	copying, limit := 0, node.silenceLimit()
	for _, p := range w.acks {
		if w.age-p.at < limit {
			copying++
		}
	}
	if half := node.votingReplicas() / 2; half == 0 || node.slavesNeeded() > half || node.lacksReplicas() == nil {
		w.admittedAt = w.age
	}
	lost := w.age >= limit && copying < node.votingReplicas()/2 || w.age-w.admittedAt >= max(lagLimit, limit)
	if m.ReportContact(w.epoch, lost); !lost {
		w.lostAt, w.unreachable = time.Time{}, false
		return
	}
	if w.lostAt.IsZero() {
		w.lostAt = node.o.Clock.Now()
	}
	w.unreachable = st.Confirmed.After(w.lostAt)
	m.LookNow() // no notification may reach this broker
}

// probeMaster checks that the master's client port can be reached. A busy master may answer late, so a request without an
// answer only ends the connection. What counts is that no new one can be made.
func (node *Node) probeMaster(m *replicas.Service) {
	prober := client.New(client.Options{Dialer: node.o.Net.Dialer, Log: node.o.Log, BufferBytes: 512,
		Credentials: node.o.Access.Credentials()})
	defer prober.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { <-node.o.Tasks.Stopping(); cancel() }()
	t := node.o.Clock.NewTicker(probeInterval)
	defer t.Stop()
	for addr := ""; tasks.Tick(t, ctx.Done()); {
		role := m.Status().Role
		if addr != role.MasterAddress {
			prober.Drop(addr)
			addr = role.MasterAddress
		}
		if role.Master || addr == "" {
			continue
		}
		limit := node.silenceLimit() * 2 / 3
		dial, endDial := context.WithTimeout(ctx, limit)
		_, err := prober.Conn(dial, addr)
		if endDial(); err != nil {
			node.contact.noMasterPort.Store(role.Epoch)
			continue
		}
		node.contact.noMasterPort.Store(0)
		call, endCall := context.WithTimeout(ctx, limit)
		_, _ = prober.Call(call, addr, codec.NewRequest(codec.ReqExchangeBrokerHAInfo))
		endCall()
	}
}
