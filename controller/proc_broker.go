package controller

import (
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/controller/node"
	"skylark/controller/replicas"
	"skylark/internal/reqbody"
	"skylark/internal/shared/ballot"
	"skylark/internal/shared/reqtable"
	"skylark/internal/wording"
	"skylark/reactor/rpc"
)

// BrokerProcessor serves what brokers ask for (Java ControllerRequestProcessor: 1001 to 1005, 1012, 1013).
type BrokerProcessor struct{ c *Controller }

// Process implements rpc.Processor.
func (p *BrokerProcessor) Process(r *rpc.Request) {
	switch r.Cmd.Code {
	case codec.ReqControllerAlterSyncStateSet:
		reqtable.ServeHeader(r, p.alterSyncStateSet)
	case codec.ReqControllerElectMaster:
		reqtable.ServeHeader(r, p.electMaster)
	case codec.ReqControllerRegisterBroker:
		reqtable.ServeHeader(r, p.registerBroker)
	case codec.ReqControllerGetReplicaInfo:
		reqtable.ServeHeader(r, p.getReplicaInfo)
	case codec.ReqControllerGetMetadataInfo:
		p.getMetadata(r)
	case codec.ReqControllerGetNextBrokerID:
		reqtable.ServeHeader(r, p.getNextBrokerID)
	case codec.ReqControllerApplyBrokerID:
		reqtable.ServeHeader(r, p.applyBrokerID)
	}
}

// maxDoubtedSet exceeds every real SyncStateSet, and bounds the event.
const maxDoubtedSet = 64

func (p *BrokerProcessor) alterSyncStateSet(r *rpc.Request, h *codec.AlterSyncStateSetRequestHeader) {
	if absent(r, "masterBrokerId", h.MasterBrokerID) || absent(r, "masterEpoch", h.MasterEpoch) {
		return
	}
	var set body.SyncStateSet
	if err := reqbody.Decode(r.Cmd.Body, &set); err != nil {
		r.ReplyError(codec.RespControllerInvalidRequest, "body: "+err.Error())
		return
	}
	e := &replicas.Event{Kind: replicas.KindAlterSyncStateSet, Broker: h.BrokerName, BrokerID: *h.MasterBrokerID,
		MasterEpoch: *h.MasterEpoch, SetEpoch: set.SyncStateSetEpoch, SyncStateSet: set.SyncStateSet}
	submit := p.c.loop.propose
	if ballot.Int(r.Cmd, ballot.InDoubt) > 0 && len(e.SyncStateSet) <= maxDoubtedSet {
		for _, id := range e.SyncStateSet {
			e.Live = append(e.Live, replicas.Live{ID: id})
		}
		submit = p.c.loop.submit
	}
	p.c.proposeWhen(r, e, func() bool { return true }, submit, func(d *rpc.Deferred, dec *replicas.Decision) *codec.Command {
		if !dec.OK() {
			return respond(d, dec.Code, dec.Remark, &codec.AlterSyncStateSetResponseHeader{}, nil)
		}
		p.c.tally.setsAltered.Add(1)
		p.c.o.Log.Info("SyncStateSet", "broker", dec.Group.Name, "syncStateSet", dec.Group.SyncStateSet, "epoch",
			dec.Group.SyncStateSetEpoch)
		header := &codec.AlterSyncStateSetResponseHeader{NewSyncStateSetEpoch: dec.Group.SyncStateSetEpoch}
		return p.c.withVoters(respond(d, dec.Code, "", header, syncStateSet(dec.Group)), dec.Group)
	})
}

func (p *BrokerProcessor) electMaster(r *rpc.Request, h *codec.ElectMasterRequestHeader) {
	if h.BrokerID < 1 { // the controllers' own kind of election has to name the epoch it saw
		r.ReplyError(codec.RespControllerInvalidRequest, "brokerId is missing")
		return
	}
	e := &replicas.Event{Kind: replicas.KindElectMaster, Cluster: h.ClusterName, Broker: h.BrokerName, BrokerID: h.BrokerID,
		Designate: h.DesignateElect, Unclean: p.c.settings().EnableElectUncleanMaster}
	q := &electRequest{voter: ballot.Int(r.Cmd, ballot.TotalReplicas) > 0,
		startEpoch: ballot.Int(r.Cmd, ballot.StartEpoch)}
	submit := func(e *replicas.Event, done func(node.Result)) {
		q.event, q.done = e, done
		p.c.loop.elections.request(q)
	}
	req := &codec.Command{Flag: r.Cmd.Flag} // r.Cmd does not outlive this call
	p.c.proposeWhen(r, e, p.heardOf(e), submit,
		func(d *rpc.Deferred, dec *replicas.Decision) *codec.Command {
			if dec.Elected && !q.byVotes {
				p.c.elected(dec.Group)
			}
			resp := wording.Attach(req, electResponse(d, dec), q.why)
			if g := dec.Group; g != nil && q.byVotes {
				resp.SetInt(ballot.CurrentEpoch, int64(g.MasterEpoch))
				resp.SetBool(ballot.Vacant, g.Master == 0)
			}
			return resp
		})
}

func electResponse(d *rpc.Deferred, dec *replicas.Decision) *codec.Command {
	if !dec.OK() && dec.Code != codec.RespControllerMasterStillExist {
		return respond(d, dec.Code, dec.Remark, nil, nil)
	}
	g := dec.Group
	content := &body.ElectMasterResponseBody{SyncStateSet: g.SyncStateSet}
	if dec.Elected {
		addrs := map[int64]string{}
		for _, rep := range g.Replicas {
			addrs[rep.ID] = rep.Address
		}
		content.BrokerMemberGroup = &body.BrokerMemberGroup{Cluster: g.Cluster, BrokerName: g.Name,
			BrokerAddrs: addrs}
	}
	return respond(d, dec.Code, dec.Remark, &codec.ElectMasterResponseHeader{MasterBrokerID: masterID(g),
		MasterAddress: g.Address(g.Master), MasterEpoch: &g.MasterEpoch,
		SyncStateSetEpoch: &g.SyncStateSetEpoch}, content)
}

// heardOf tells whether the one who wants to be the first master has been heard of. Java's brokers send the heartbeat that
// tells their last epoch just before, but in another thread. Likewise, a designated replica that has just joined the set
// gets a moment to report that it is complete.
func (p *BrokerProcessor) heardOf(e *replicas.Event) func() bool {
	return func() bool {
		g := p.c.loop.node.State().Group(e.Broker)
		if g == nil || g.MasterEpoch > 0 {
			return g == nil || !e.Designate || !slices.Contains(p.c.roll(g).incomplete(), e.BrokerID)
		}
		live, _ := p.c.beats.look(p.c.o.Clock.Now(), e.Broker, []int64{e.BrokerID})
		return len(live) > 0
	}
}

func (p *BrokerProcessor) registerBroker(r *rpc.Request, h *codec.RegisterBrokerToControllerRequestHeader) {
	if absent(r, "brokerId", h.BrokerID) {
		return
	}
	e := &replicas.Event{Kind: replicas.KindRegisterBroker, Cluster: h.ClusterName, Broker: h.BrokerName, BrokerID: *h.BrokerID,
		Address: h.BrokerAddress}
	voter := ballot.Int(r.Cmd, ballot.TotalReplicas) > 0
	p.c.propose(r, e, func(d *rpc.Deferred, dec *replicas.Decision) *codec.Command {
		header := &codec.RegisterBrokerToControllerResponseHeader{ClusterName: e.Cluster, BrokerName: e.Broker}
		if !dec.OK() {
			return respond(d, dec.Code, dec.Remark, header, nil)
		}
		if g := dec.Group; dec.MasterKnown {
			header.MasterBrokerID, header.MasterAddress = masterID(g), g.Address(g.Master)
			header.MasterEpoch, header.SyncStateSetEpoch = &g.MasterEpoch, &g.SyncStateSetEpoch
		} else {
			p.c.loop.elections.missed(g)
		}
		resp := respond(d, dec.Code, "", header, syncStateSet(dec.Group))
		if g := dec.Group; p.c.roll(g).byVotes(g, voter) {
			resp.SetInt(ballot.CurrentEpoch, int64(g.MasterEpoch))
		}
		return resp
	})
}

func (p *BrokerProcessor) getReplicaInfo(r *rpc.Request, h *codec.GetReplicaInfoRequestHeader) {
	p.c.read(r, func(d *rpc.Deferred, s *replicas.State) *codec.Command {
		g := s.Group(h.BrokerName)
		if g == nil {
			return respond(d, codec.RespControllerBrokerMetadataNotExist, "Broker metadata is not existed", nil, nil)
		}
		header := &codec.GetReplicaInfoResponseHeader{MasterBrokerID: masterID(g),
			MasterAddress: g.Address(g.Master),
			MasterEpoch:   &g.MasterEpoch}
		return p.c.withVoters(respond(d, codec.RespSuccess, "", header, syncStateSet(g)), g)
	})
}

// getMetadata is answered by every member, leader or not.
func (p *BrokerProcessor) getMetadata(r *rpc.Request) {
	if ballot.Int(r.Cmd, ballot.TotalReplicas) > 0 {
		p.c.beats.noteSeeker(p.c.o.Clock.Now(), r.Conn().ID())
	}
	role := p.c.loop.role.Load()
	leader := p.c.byRaftID(role.LeaderID)
	resp := codec.NewResponse(r.Cmd, codec.RespSuccess, "")
	codec.EncodeHeader(resp, &codec.GetMetadataResponseHeader{Group: p.c.members.group,
		ControllerLeaderID:      leader.id,
		ControllerLeaderAddress: leader.addr, IsLeader: role.Leader, Peers: p.c.peerList()})
	resp.SetBool(ballot.Supported, true)
	r.Reply(resp)
}

func (p *BrokerProcessor) getNextBrokerID(r *rpc.Request, h *codec.GetNextBrokerIDRequestHeader) {
	p.c.read(r, func(d *rpc.Deferred, s *replicas.State) *codec.Command {
		id := s.NextID(h.BrokerName)
		return respond(d, codec.RespSuccess, "",
			&codec.GetNextBrokerIDResponseHeader{ClusterName: h.ClusterName, BrokerName: h.BrokerName, NextBrokerID: &id}, nil)
	})
}

func (p *BrokerProcessor) applyBrokerID(r *rpc.Request, h *codec.ApplyBrokerIDRequestHeader) {
	if absent(r, "appliedBrokerId", h.AppliedBrokerID) {
		return
	}
	e := &replicas.Event{Kind: replicas.KindApplyBrokerID, Cluster: h.ClusterName, Broker: h.BrokerName,
		BrokerID: *h.AppliedBrokerID, CheckCode: h.RegisterCheckCode}
	p.c.propose(r, e, func(d *rpc.Deferred, dec *replicas.Decision) *codec.Command {
		if dec.OK() {
			p.c.o.Log.Info("broker id given out", "broker", e.Broker, "id", e.BrokerID, "checkCode", e.CheckCode)
		}
		header := &codec.ApplyBrokerIDResponseHeader{ClusterName: e.Cluster, BrokerName: e.Broker}
		return respond(d, dec.Code, dec.Remark, header, nil)
	})
}

// absent answers a request that lacks a field.
func absent[T any](r *rpc.Request, field string, value *T) bool {
	if value != nil {
		return false
	}
	r.ReplyError(codec.RespInvalidParameter, "the header field \""+field+"\" is missing")
	return true
}

// HeartbeatProcessor hears brokers (Java ControllerRequestProcessor: 904). Every member hears them itself.
type HeartbeatProcessor struct{ c *Controller }

// Values of a heartbeat that does not have the field (Java DefaultBrokerHeartbeatManager.onBrokerHeartbeat).
const (
	unknownEpoch    = -1
	unknownOffset   = -1
	lowestPriority  = 1<<31 - 1
	heartbeatRemark = "Heart beat success"
)

// ProcessOnLoop implements rpc.LoopProcessor. It never waits: a heartbeat is there before what the broker asks next.
func (p *HeartbeatProcessor) ProcessOnLoop(r *rpc.Request) bool {
	p.Process(r)
	return true
}

// Process implements rpc.Processor.
func (p *HeartbeatProcessor) Process(r *rpc.Request) {
	var h codec.BrokerHeartbeatRequestHeader
	if !r.Decode(&h, codec.RespInvalidParameter) {
		return
	}
	if h.BrokerID == nil {
		r.ReplyError(codec.RespControllerInvalidRequest, "Heart beat with empty brokerId")
		return
	}
	if len(h.BrokerName) > replicas.MaxText {
		r.ReplyError(codec.RespInvalidParameter, "brokerName is too long")
		return
	}
	b := beat{conn: r.Conn().ID(), addr: h.BrokerAddr, contact: ballot.ReadContact(r.Cmd),
		completeness: ballot.ReadCompleteness(r.Cmd),
		live:         replicas.Live{ID: *h.BrokerID, Epoch: unknownEpoch, MaxOffset: unknownOffset, Priority: lowestPriority}}
	if h.Epoch != nil {
		b.live.Epoch = *h.Epoch
	}
	if h.MaxOffset != nil {
		b.live.MaxOffset = int64(*h.MaxOffset)
	}
	if h.ElectionPriority != nil {
		b.live.Priority = *h.ElectionPriority
	}
	if h.HeartbeatTimeoutMillis != nil {
		b.timeout = time.Duration(min(*h.HeartbeatTimeoutMillis, maxBeatTimeout.Milliseconds())) * time.Millisecond
	}
	if b.totalReplicas = int(ballot.Int(r.Cmd, ballot.TotalReplicas)); b.totalReplicas > 0 {
		b.vote = ballot.ReadVote(r.Cmd)
	}
	p.c.tally.heartbeats.Add(1)
	fresh, ok := p.c.beats.hear(p.c.o.Clock.Now(), brokerKey{h.BrokerName, *h.BrokerID}, b)
	if !ok {
		r.ReplyError(codec.RespSystemBusy, "too many brokers are heard of")
		return
	}
	if fresh {
		p.c.o.Log.Info("broker is heard of", "broker", h.BrokerName, "id", *h.BrokerID, "remote", h.BrokerAddr)
	}
	if fresh || b.vote.Epoch > 0 {
		p.c.loop.post(func() { p.c.loop.elections.back(h.BrokerName) })
	}
	if b.contact.Lost {
		p.c.loop.post(func() { p.c.loop.elections.watchContact(h.BrokerName) })
	}
	r.ReplyError(codec.RespSuccess, heartbeatRemark)
}

// RaftProcessor takes the messages of other members.
type RaftProcessor struct{ c *Controller }

// Process implements rpc.Processor.
func (p *RaftProcessor) Process(r *rpc.Request) {
	group, from, to := r.Cmd.Get(fieldGroup), r.Cmd.Get(fieldFrom), r.Cmd.Get(fieldTo)
	sender := member{from, r.Cmd.Get(fieldFromAddr)}
	known := checkMember(sender) == nil || sender.addr == "" && p.c.byRaftID(node.RaftID(from)).id != ""
	if from == to || group != p.c.members.group || to != p.c.members.self.id || !known {
		r.ReplyError(codec.RespNoPermission, "this is "+p.c.members.self.id+" of the group "+p.c.members.group+
			", which does not know you")
		return
	}
	ms, err := decodeMessages(r.Cmd.Body, from)
	if err != nil {
		r.ReplyError(codec.RespInvalidParameter, err.Error())
		return
	}
	if !p.c.loop.step(member{strings.Clone(from), strings.Clone(sender.addr)}, ms) {
		r.ReplyError(p.c.loop.refusal(node.ErrBusy))
		return
	}
	r.OK()
}
