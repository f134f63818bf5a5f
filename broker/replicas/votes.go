package replicas

import (
	"slices"
	"time"
)

// After a vote the manager asks for the outcome every electionPoll, for electionPollTime. A broker with
// access control cannot rely on notifications.
const electionPoll, electionPollTime = 100 * time.Millisecond, 3 * time.Second

// voting is the manager's state for elections by votes, which package ha explains.
type voting struct {
	enabled bool // this broker votes
	// startEpoch is the group's epoch when this process registered, or 0 if the group does not elect by
	// votes. An earlier process may have voted in it, or have been its master with a longer log.
	startEpoch int32
	epoch      int32 // of the last vote
	votedAt    time.Time

	controllers map[string]bool // whether each elects by votes, as far as it has answered
	voters      []int64         // replicas that voted when the controllers last heard of them; sorted
	published   []int64
}

// outdated reports whether a view names a role that this broker must not take any more.
func (m *Manager) outdated(v *View) bool {
	return v.Epoch < max(m.votes.startEpoch, m.votes.epoch) || v.Epoch == m.votes.startEpoch &&
		v.Master == m.id.ID
}

// vacant makes the broker vote in an epoch that has no master.
func (m *Manager) vacant(epoch int32) {
	if !m.votes.enabled || epoch <= max(m.role.Epoch, m.target.Epoch, m.votes.epoch) {
		return
	}
	m.votes.epoch, m.votes.votedAt = epoch, m.now
	m.target, m.out.vote = Role{}, epoch
	m.nextInfo = m.now.Add(electionPoll)
}

// voted is the answer to Output.vote.
func (m *Manager) voted(now time.Time, epoch int32, err error) {
	m.setNow(now)
	if err == nil {
		m.nextBeat = now
		m.beat()
	} else if epoch == m.votes.epoch && epoch > max(m.role.Epoch, m.target.Epoch) {
		m.once("this broker cannot vote, will be tried again", "epoch", epoch, "error", err)
		m.votes.epoch--
	}
}

// awaitsElection reports whether the broker has voted a moment ago and knows no master yet.
func (m *Manager) awaitsElection() bool {
	return m.votes.epoch > max(m.role.Epoch, m.target.Epoch) && m.now.Sub(m.votes.votedAt) < electionPollTime
}

func (m *Manager) askElection() {
	m.step = m.request(m.leader, Request{Kind: KindElect, BrokerID: m.id.ID, startEpoch: m.votes.startEpoch})
}

// noteVoters records which replicas vote. One that is not alive keeps its last state.
func (m *Manager) noteVoters(a *Answer) {
	known := slices.DeleteFunc(slices.Clone(m.votes.voters), func(id int64) bool {
		return len(a.voters) == 0 && !a.noneHeard || slices.Contains(a.nonVoters, id)
	})
	m.votes.voters = slices.Compact(slices.Sorted(slices.Values(append(known, a.voters...))))
	m.publishVoters()
}

// controllersVote reports whether every controller is known to elect by votes. Any of them may lead the next
// election.
func (m *Manager) controllersVote() bool {
	return !slices.ContainsFunc(m.o.Controllers,
		func(addr string) bool { return !m.votes.controllers[addr] })
}

// lookPeriod is how often the controllers are asked who leads, while that is known. The majority rule waits for the first
// answer of each, so one that starts late must be noticed soon.
func (m *Manager) lookPeriod() time.Duration {
	if m.votes.enabled && slices.ContainsFunc(m.o.Controllers, func(addr string) bool {
		_, answered := m.votes.controllers[addr]
		return !answered
	}) {
		return min(m.o.SyncControllerMetadataPeriod, m.o.HeartbeatInterval)
	}
	return m.o.SyncControllerMetadataPeriod
}

// publishVoters passes the voters to the replication if they have changed.
func (m *Manager) publishVoters() {
	var voters []int64
	if m.controllersVote() {
		voters = m.votes.voters
	}
	if !slices.Equal(voters, m.votes.published) {
		m.votes.published, m.out.voters = voters, &voters
	}
}
