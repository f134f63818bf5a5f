package controller

import (
	"fmt"
	"path"
	"strings"
	"time"

	"skylark/codec"
	"skylark/controller/node"
	"skylark/controller/replicas"
	"skylark/internal/latency"
	"skylark/internal/metrics"
)

// Ready returns why a started controller takes no part in decisions, or nil.
func (c *Controller) Ready() error {
	if err := c.Err(); err != nil {
		return fmt.Errorf("the controller has failed: %w", err)
	}
	if c.loop.role.Load().LeaderID == 0 {
		return fmt.Errorf("the controllers have no leader; a majority of %s must be reachable", c.peerList())
	}
	return nil
}

// Values of the metric role.
const roleUnknown, roleCandidate, roleFollower, roleLeader = 0, 1, 2, 3

// groupsTimeout is how long a scrape waits for the loop before it leaves out the broker groups.
const groupsTimeout = 2 * time.Second

// Collect adds the metrics of a started controller to s. Java gives them no prefix.
func (c *Controller) Collect(s *metrics.Scrape) metrics.Node {
	self := c.members.self
	n := s.Node("controller", self.id).With("address", self.addr).With("group", c.members.group).With("peer_id", self.id)
	role := int64(roleCandidate)
	switch r := c.loop.role.Load(); {
	case c.Err() != nil:
		role = roleUnknown
	case r.Leader:
		role = roleLeader
	case r.LeaderID != 0:
		role = roleFollower
	}
	n.Gauge("role", "0 failed, 1 without a leader, 2 follower, 3 leader.").Add(role)
	n.Gauge("dledger_disk_usage", "Bytes of the Raft log and its snapshots.").In("bytes").Add(c.diskUsage())
	n.Counter("skylark_controller_leader_changes_total", "Leaders that this member has seen.").Add(c.tally.leaderChanges.Load())
	c.collectGroups(n)

	bounds := []float64{1, 3, 5, 10, 30, 50, 100, 300, 500, 1e3, 3e3, 5e3, 1e4, 3e4, 5e4, 1e5, 3e5, 5e5, 1e6, 3e6, 5e6, 1e7}
	total := n.Counter("request_total", "Requests served.", "request_type", "request_handle_status")
	times := n.Histogram("request_latency", "Microseconds from a request to its response.", bounds, "request_type").In("us")
	for o, h := range c.server.Latency().Outcomes() {
		name := "controller_" + strings.TrimPrefix(strings.ToLower(codec.RequestCodeName(int(o.Request))), "controller_")
		total.Add(h.Count(), name, statusLabel(o))
		times.AddDurations(h, time.Microsecond, name)
	}
	op := n.With("dledger_operation", "append")
	total = op.Counter("dledger_op_total", "Decisions proposed to the group.", "dLedger_operation_status")
	times = op.Histogram("dledger_op_latency", "Microseconds until a proposal was decided.", bounds).In("us")
	for o, h := range c.appends.Outcomes() {
		total.Add(h.Count(), statusLabel(o))
		times.AddDurations(h, time.Microsecond)
	}
	return n
}

func statusLabel(o latency.Outcome) string {
	if o.Response > codec.RespSuccess {
		return "failed"
	}
	return "success"
}

// timed returns done, which first records how long its proposal took.
func (c *Controller) timed(done func(node.Result)) func(node.Result) {
	began := c.appends.Now()
	return func(r node.Result) {
		var o latency.Outcome
		if r.Err != nil {
			o.Response = codec.RespSystemError
		}
		c.appends.Answered(o, began)
		done(r)
	}
}

func (c *Controller) diskUsage() (bytes int64) {
	names, _ := c.o.FS.List(c.storeDir()) // what cannot be read counts as nothing
	for _, name := range names {
		if info, err := c.o.FS.Stat(path.Join(c.storeDir(), name)); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// electionCounts are the elections that this member has led for one broker name.
type electionCounts struct{ elected, failed int64 }

// count runs on the loop.
func (e *elections) count(name string, add electionCounts) {
	old := e.counts[name]
	e.counts[name] = electionCounts{old.elected + add.elected, old.failed + add.failed}
}

// groupFigures is what the loop tells a scrape about one broker name.
type groupFigures struct {
	cluster, name           string
	replicas, inSync, alive int
	hasMaster               bool
	electionCounts
}

func (l *loop) groupFigures() (all []groupFigures) {
	state := l.node.State()
	for _, name := range state.Names() {
		g, e := state.Group(name), replicas.Event{Broker: name}
		l.lookAround(&e)
		all = append(all, groupFigures{g.Cluster, name, l.c.roll(g).expected(g), len(g.SyncStateSet), len(e.Live),
			g.Master != 0, l.elections.counts[name]})
	}
	return all
}

func (c *Controller) collectGroups(n metrics.Node) {
	var groups []groupFigures
	if answer := make(chan []groupFigures, 1); c.loop.post(func() { answer <- c.loop.groupFigures() }) {
		select {
		case groups = <-answer:
		case <-time.After(groupsTimeout):
		}
	}
	gauge := func(name, help string) *metrics.Family { return n.Gauge(name, help, "cluster", "broker_set") }
	alive := gauge("active_broker_num", "Replicas whose heartbeats arrive.")
	known := gauge("skylark_controller_replicas", "Registered replicas, without those that were replaced.")
	inSync := gauge("skylark_controller_in_sync_replicas", "Size of the SyncStateSet.")
	master := gauge("skylark_controller_has_master", "1 if the broker name has a master.")
	elections := n.Counter("election_total", "Elections that this member has led.", "cluster", "broker_set", "election_result")
	for _, g := range groups {
		alive.Add(int64(g.alive), g.cluster, g.name)
		known.Add(int64(g.replicas), g.cluster, g.name)
		inSync.Add(int64(g.inSync), g.cluster, g.name)
		master.Flag(g.hasMaster, g.cluster, g.name)
		elections.Add(g.elected, g.cluster, g.name, "new_master_elected")
		elections.Add(g.failed, g.cluster, g.name, "no_master_elected")
	}
}
