package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/controller/node"
	"skylark/controller/replicas"
	"skylark/internal/shared/ballot"
	"skylark/internal/wording"
)

// Limits of an election by votes.
const (
	// voteWait is how long living replicas may take to vote once the others could decide without them.
	voteWait = 500 * time.Millisecond
	// remindInterval is the pause between two calls to vote.
	remindInterval = 500 * time.Millisecond
	// requestWait is how long a request for a certain master waits for the outcome.
	requestWait = 2 * time.Second
	// maxWaiters bounds those requests, for each broker name.
	maxWaiters = 16
)

// poll is an election by votes that is under way. Package ha explains the protocol. A poll holds nothing
// that safety depends on: a new leader finds the vacant epoch in the log, and the votes in the heartbeats.
type poll struct {
	began      time.Time
	decidable  time.Time // when a master could first have been elected
	nextRemind time.Time
	warned     bool
	// first is a living master that is being replaced on request. It votes before the others, which
	// meanwhile receive the rest of its log.
	first   int64
	waiters []*electRequest // the first names the preferred master

	unreachable int64 // a living master that is being replaced because its slaves cannot reach it
}

// electRequest is an ELECT_MASTER request.
type electRequest struct {
	event      *replicas.Event
	voter      bool
	startEpoch int32 // see ballot.StartEpoch
	done       func(node.Result)

	byVotes  bool // the group elects by votes
	deadline time.Time
	why      error // the remark with its message id, for which a Decision has no field
}

// answer completes the request with the group as it is. elected says that its master has just been elected.
func (q *electRequest) answer(g *replicas.Group, elected bool) {
	d := replicas.Decision{Code: codec.RespControllerElectMasterFailed, Group: g}
	switch id := q.event.BrokerID; {
	case g.Master == 0:
		d.Remark = "Failed to elect a new master: too few replicas with intact logs have voted"
	case q.event.Designate && g.Master != id:
		q.why = wording.Errorf("Failed to elect a new master: replica %d is not alive, or may lack confirmed messages", id)
		d.Remark = q.why.Error()
	case elected:
		d.Code, d.Elected = codec.RespSuccess, true
	default:
		d.Code = codec.RespControllerMasterStillExist
		d.Remark = fmt.Sprintf("The old master %d is still alive, not need to elect new master for broker %s",
			g.Master, g.Name)
	}
	q.done(node.Result{Decision: d})
}

// request serves ELECT_MASTER.
func (e *elections) request(q *electRequest) {
	g := e.l.node.State().Group(q.event.Broker)
	if g == nil || g.Replica(q.event.BrokerID) == nil || g.MasterEpoch == 0 {
		e.l.propose(q.event, q.done)
		return
	}
	e.l.read(true, func(err error) { // so that it is decided after every earlier request
		if err != nil {
			q.done(node.Result{Err: err})
		} else {
			e.decide(q)
		}
	})
}

func (e *elections) decide(q *electRequest) {
	ev := q.event
	g := e.l.node.State().Group(ev.Broker)
	if g == nil {
		e.l.propose(ev, q.done)
		return
	}
	r := e.c.roll(g)
	if ev.Designate && !ev.Unclean && g.Master != ev.BrokerID && slices.Contains(r.incomplete(), ev.BrokerID) {
		q.why = wording.Errorf("Failed to elect a new master: replica %d is still copying what lies before its log",
			ev.BrokerID)
		q.done(node.Result{Decision: replicas.Decision{Code: codec.RespControllerElectMasterFailed, Group: g,
			Remark: q.why.Error()}})
		return
	}
	if q.byVotes = r.byVotes(g, q.voter); !q.byVotes {
		ev.Live, ev.Unknown = r.liveFor(g, ev.Unclean), r.unknown
		e.l.submit(ev, q.done)
		return
	}
	restarted := g.Master == ev.BrokerID && g.MasterEpoch <= q.startEpoch
	moves := ev.Designate && g.Master != ev.BrokerID && r.alive(ev.BrokerID) &&
		(g.InSync(ev.BrokerID) || ev.Unclean)
	if g.Master != 0 && (restarted || moves) && !e.running[g.Name] {
		if p := e.open(g.Name); moves && r.alive(g.Master) {
			p.first = g.Master
		}
		e.depose(g)
	}
	e.check(e.l.node.State(), g.Name)
	switch p := e.polls[g.Name]; {
	case p == nil, !ev.Designate && !e.running[g.Name]:
		q.answer(g, false)
	case len(p.waiters) >= maxWaiters:
		q.done(node.Result{Err: node.ErrBusy})
	default:
		q.deadline = e.c.o.Clock.Now().Add(requestWait)
		p.waiters = append(p.waiters, q)
	}
}

func (e *elections) open(name string) *poll {
	if e.polls[name] == nil {
		e.polls[name] = &poll{began: e.c.o.Clock.Now()}
	}
	return e.polls[name]
}

// checkVotes advances the election of a group that elects by votes. It returns false if the ordinary check
// applies.
func (e *elections) checkVotes(g *replicas.Group, r roll) bool {
	switch {
	case !r.byVotes(g, false), g.Master != 0 && (r.alive(g.Master) || slices.Contains(r.unknown, g.Master)):
		e.closePoll(g, false)
		return false
	case g.Master != 0:
		e.open(g.Name)
		e.depose(g)
	default:
		e.countVotes(g, r, e.open(g.Name))
	}
	return true
}

// depose starts an epoch without a master: an election without any living replica does that.
func (e *elections) depose(g *replicas.Group) {
	e.c.o.Log.Warn("master is deposed, the replicas vote", "broker", g.Name, "master", g.Master,
		"masterEpoch", g.MasterEpoch)
	e.proposeStep(g, &replicas.Event{})
}

// proposeStep proposes one step of an election, which is void if the epoch changes first.
func (e *elections) proposeStep(g *replicas.Group, ev *replicas.Event) {
	ev.Kind, ev.Cluster, ev.Broker = replicas.KindElectMaster, g.Cluster, g.Name
	ev.BrokerID, ev.MasterEpoch = replicas.NoBroker, g.MasterEpoch
	e.running[g.Name] = true
	e.l.submit(ev, func(res node.Result) {
		if res.Err != nil || res.Decision.Elected {
			e.finished(g.Name, res)
		}
		delete(e.running, g.Name)
		switch p := e.polls[g.Name]; {
		case res.Err != nil:
			e.dropPoll(g.Name, res.Err)
		case res.Decision.Elected:
			e.closePoll(res.Decision.Group, true)
		default:
			if p != nil && res.Decision.Group != nil {
				p.release(res.Decision.Group, func(q *electRequest) bool { return !q.event.Designate })
			}
			e.l.post(func() { e.back(g.Name) })
		}
	})
}

// countVotes elects a master if the votes allow it, and else reminds the replicas that have not voted.
func (e *elections) countVotes(g *replicas.Group, r roll, p *poll) {
	now := e.c.o.Clock.Now()
	r, wait := p.electorate(now, g, r)
	missing := filter(r.beats, func(b beat) bool {
		return b.totalReplicas > 0 &&
			b.vote.Epoch != g.MasterEpoch
	})
	if first := filter(missing, func(b beat) bool { return b.live.ID == p.first }); len(first) > 0 &&
		now.Sub(p.began) < voteWait {
		e.remind(g, p, first)
		return
	}
	if p.first != 0 {
		p.first, p.nextRemind = 0, now
	}
	if e.remind(g, p, missing); wait {
		return
	}
	unclean := e.c.settings().EnableElectUncleanMaster
	candidates := r.electable(g, false)
	if len(candidates) == 0 && unclean {
		candidates = r.electable(g, true)
	}
	if candidates = r.mayLead(candidates, unclean); len(candidates) == 0 {
		p.decidable = time.Time{}
		return
	}
	winner := slices.MinFunc(candidates, func(a, b beat) int {
		return cmp.Or(e.suspectedAt(g, a).Compare(e.suspectedAt(g, b)),
			cmp.Compare(a.live.Priority, b.live.Priority), cmp.Compare(a.live.ID, b.live.ID))
	})
	wanted := p.wanted()
	if i := slices.IndexFunc(candidates, func(b beat) bool { return b.live.ID == wanted }); i >= 0 {
		winner = candidates[i]
	}
	exact := slices.ContainsFunc(r.voted(g), func(b beat) bool { return b.vote.Master }) &&
		winner.live.ID == wanted
	if p.decidable = cmp.Or(p.decidable, now); len(missing) > 0 && !exact &&
		now.Sub(p.decidable) < voteWait {
		return
	}
	live := winner.live
	for _, b := range r.beats {
		live.Epoch = max(live.Epoch, b.live.Epoch) // the new epoch must exceed every known one
	}
	e.proposeStep(g, &replicas.Event{Live: []replicas.Live{live}, Unclean: !g.InSync(live.ID),
		Inherited: &replicas.Inherited{LogEpoch: winner.vote.LogEpoch, End: winner.vote.End}, Hides: winner.vote.Hides})
}

// remind sends replicas a notification without a master, which makes them vote.
func (e *elections) remind(g *replicas.Group, p *poll, missing []beat) {
	now := e.c.o.Clock.Now()
	if len(missing) == 0 || now.Before(p.nextRemind) || !e.c.settings().NotifyBrokerRoleChanged {
		return
	}
	p.nextRemind = now.Add(remindInterval)
	addrs := make([]string, len(missing))
	for i, b := range missing {
		addrs[i] = g.Address(b.live.ID)
	}
	e.c.sendNotice(addrs, g)
}

// wanted is the master that was asked for, or 0.
func (p *poll) wanted() int64 {
	for _, q := range p.waiters {
		if q.event.Designate {
			return q.event.BrokerID
		}
	}
	return 0
}

// release answers the waiting requests for which due is true.
func (p *poll) release(g *replicas.Group, due func(*electRequest) bool) {
	p.waiters = slices.DeleteFunc(p.waiters, func(q *electRequest) bool {
		ok := due(q)
		if ok {
			q.answer(g, false)
		}
		return ok
	})
}

// tickPolls applies the time limits of all polls.
func (e *elections) tickPolls(now time.Time) {
	state := e.l.node.State()
	for _, name := range slices.Sorted(maps.Keys(e.polls)) {
		g, p := state.Group(name), e.polls[name]
		switch {
		case g == nil:
			e.dropPoll(name, fmt.Errorf("broker name %s was removed", name))
		case !e.running[name]:
			p.release(g, func(q *electRequest) bool { return now.After(q.deadline) })
			e.warnIfStuck(g, p, now)
			e.check(state, name)
		}
	}
}

// warnIfStuck counts and logs, once, a poll that finds no master.
func (e *elections) warnIfStuck(g *replicas.Group, p *poll, now time.Time) {
	if p.warned || now.Sub(p.began) < requestWait {
		return
	}
	p.warned = true
	e.c.tally.electionsFailed.Add(1)
	e.count(g.Name, electionCounts{failed: 1})
	e.c.o.Log.Error("too few replicas with intact logs have voted: the broker name is without master",
		"broker", g.Name,
		"syncStateSet", g.SyncStateSet, "votes", len(e.c.roll(g).voted(g)), "incomplete", e.c.roll(g).incomplete())
}

// closePoll ends the poll of g, if there is one, and answers its requests.
func (e *elections) closePoll(g *replicas.Group, elected bool) {
	if p := e.polls[g.Name]; p != nil {
		delete(e.polls, g.Name)
		for _, q := range p.waiters {
			q.answer(g, elected)
		}
	}
}

// dropPoll ends a poll with an error.
func (e *elections) dropPoll(name string, err error) {
	if p := e.polls[name]; p != nil {
		delete(e.polls, name)
		for _, q := range p.waiters {
			q.done(node.Result{Err: err})
		}
	}
}

func (e *elections) dropPolls(err error) {
	for _, name := range slices.Sorted(maps.Keys(e.polls)) {
		e.dropPoll(name, err)
	}
}

// withVoters adds to a response which living replicas of g vote.
func (c *Controller) withVoters(resp *codec.Command, g *replicas.Group) *codec.Command {
	var voters, others []int64
	for _, b := range c.roll(g).beats {
		if b.totalReplicas > 0 {
			voters = append(voters, b.live.ID)
		} else {
			others = append(others, b.live.ID)
		}
	}
	if len(voters) > 0 {
		ballot.SetIDs(resp, ballot.Voters, voters)
		ballot.SetIDs(resp, ballot.NonVoters, others)
	} else if len(others) == 0 {
		resp.SetBool(ballot.NoneHeard, true)
	}
	return resp
}
