package namesrv

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/networks"
	"skylark/internal/reqbody"
	"skylark/internal/shared/liveness"
	"skylark/internal/shared/referral"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// Limits of what a broker says of itself.
const (
	maxNameBytes        = 1024 // of its name, cluster, zone and addresses
	maxHeartbeatTimeout = 24 * time.Hour
)

// BrokerProcessor serves what concerns brokers (Java DefaultRequestProcessor: 103, 104, 322, 904, 901, 106,
// 205, 327). Deviations: see the package comment on who may register what.
type BrokerProcessor struct{ ns *NameServer }

// Process implements rpc.Processor.
func (p *BrokerProcessor) Process(r *rpc.Request) {
	switch r.Cmd.Code {
	case codec.ReqRegisterBroker:
		p.register(r)
	case codec.ReqUnregisterBroker:
		reqtable.ServeHeader(r, p.unregister)
	case codec.ReqQueryDataVersion:
		reqtable.ServeHeader(r, p.queryDataVersion)
	case codec.ReqBrokerHeartbeat:
		reqtable.ServeHeader(r, p.heartbeat)
	case codec.ReqGetBrokerMemberGroup:
		reqtable.ServeHeader(r, p.memberGroup)
	case codec.ReqGetBrokerClusterInfo:
		p.clusterInfo(r)
	case codec.ReqWipeWritePermOfBroker, codec.ReqAddWritePermOfBroker:
		reqtable.ServeHeader(r, p.changePerm)
	}
}

func (p *BrokerProcessor) clusterInfo(r *rpc.Request) {
	info, versions := p.ns.routes.clusterInfo(p.ns.networkOf(r))
	if r.Cmd.Lookup(liveness.MasterVersions) == nil {
		replyJSON(r, info)
		return
	}
	answer := codec.NewResponse(r.Cmd, codec.RespSuccess, "")
	text, _ := json.Marshal(versions) // plain values
	answer.Set(liveness.MasterVersions, string(text))
	p.ns.routes.listReferrals(answer)
	replyWithJSON(r, answer, info)
}

func (p *BrokerProcessor) register(r *rpc.Request) {
	reg, ok := decodeRegistration(r)
	if !ok {
		return
	}
	var res RegisterResult
	p.ns.peers.registering(r.Conn(), func() {
		var deadline time.Time
		p.ns.change(func() (eff Effects) {
			res, deadline, eff = p.ns.routes.Register(reg, p.ns.o.Clock.Now())
			return eff
		})
		if res.Status == RegisterOK {
			p.ns.expiry.arm(deadline)
		}
	})
	if res.Status == RegisterRefused {
		r.ReplyError(codec.RespSystemError, res.Remark)
		return
	}
	answer := codec.NewResponse(r.Cmd, codec.RespSuccess, "")
	codec.EncodeHeader(answer, &codec.RegisterBrokerResponseHeader{HAServerAddr: res.HAServerAddr,
		MasterAddr: res.MasterAddr})
	if p.ns.settings().ReturnOrderTopicConfigToBroker {
		if table, ok := p.ns.kv.Namespace(codec.OrderTopicConfNamespace); ok {
			replyWithJSON(r, answer, body.KVTable{Table: table})
			return
		}
	}
	r.Reply(answer)
}

// decodeRegistration has answered when it is false.
func decodeRegistration(r *rpc.Request) (*Registration, bool) {
	var h codec.RegisterBrokerRequestHeader
	if !r.Decode(&h, codec.RespInvalidParameter) {
		return nil, false
	}
	zone := r.Cmd.Get(codec.ExtZoneName)
	if !checkName(r, "brokerName", h.BrokerName, 1) || !checkName(r, "brokerAddr", h.BrokerAddr, 1) ||
		!checkName(r, "clusterName", h.ClusterName, 1) || !checkName(r, "haServerAddr", h.HAServerAddr, 0) ||
		!checkName(r, codec.ExtZoneName, zone, 0) {
		return nil, false
	}
	if h.BodyCRC32 != 0 && int32(crc32.ChecksumIEEE(r.Cmd.Body)&0x7FFFFFFF) != h.BodyCRC32 {
		r.ReplyError(codec.RespSystemError, "crc32 not match")
		return nil, false
	}
	b, err := body.DecodeRegisterBrokerBody(r.Cmd.Body, h.Compressed, r.Cmd.Version)
	if err != nil {
		r.ReplyError(codec.RespSystemError, "Failed to decode RegisterBrokerBody: "+err.Error())
		return nil, false
	}
	w := &b.TopicConfigSerializeWrapper
	reg := &Registration{
		BrokerIdentity: identity(h.ClusterName, h.BrokerName, h.BrokerAddr, h.BrokerID),
		HAServerAddr:   h.HAServerAddr,
		ZoneName:       zone,
		ActingMaster:   h.EnableActingMaster,
		DataVersion:    w.DataVersion,
		Topics:         w.TopicConfigTable,
		Mappings:       w.TopicQueueMappingInfoMap,
		FilterServers:  b.FilterServerList,
		Conn:           r.Conn().ID(),
		Partial:        isTrue(r.Cmd, codec.ExtPartialTopics),
		Deleted:        strings.FieldsFunc(r.Cmd.Get(codec.ExtDeletedTopics), func(c rune) bool { return c == ',' }),
	}
	reg.refers = referral.Stage(r.Cmd.Get(referral.Field))
	reg.startMillis, _ = strconv.ParseInt(r.Cmd.Get(liveness.StartMillis), 10, 64) // Java sends none
	reg.staying = isTrue(r.Cmd, liveness.Staying)
	if ms := h.HeartbeatTimeoutMillis; ms != nil && *ms > 0 {
		reg.Timeout = time.Duration(min(*ms, maxHeartbeatTimeout.Milliseconds())) * time.Millisecond
	}
	return reg, decodeNetworks(r, networks.ExtAddrs, &reg.reach.own) &&
		decodeNetworks(r, networks.ExtMasterAddrs, &reg.reach.master)
}

func identity(cluster, name, addr string, id int64) BrokerIdentity {
	return BrokerIdentity{Cluster: cluster, Name: name, Addr: addr, ID: id}
}

// checkName has answered when it is false.
func checkName(r *rpc.Request, field, value string, minBytes int) bool {
	switch {
	case len(value) < minBytes:
		r.ReplyError(codec.RespInvalidParameter, fmt.Sprintf("the header field %q is empty", field))
	case len(value) > maxNameBytes:
		r.ReplyError(codec.RespInvalidParameter, fmt.Sprintf("the header field %q is longer than %d bytes", field, maxNameBytes))
	default:
		return true
	}
	return false
}

func (p *BrokerProcessor) unregister(r *rpc.Request, h *codec.UnregisterBrokerRequestHeader) {
	id := identity(h.ClusterName, h.BrokerName, h.BrokerAddr, h.BrokerID)
	p.ns.change(func() Effects { return p.ns.routes.Unregister(id) })
	r.OK()
}

func (p *BrokerProcessor) queryDataVersion(r *rpc.Request, h *codec.QueryDataVersionRequestHeader) {
	var version *body.DataVersion
	if len(r.Cmd.Body) > 0 {
		version = &body.DataVersion{}
		if err := reqbody.Decode(r.Cmd.Body, version); err != nil {
			r.ReplyError(codec.RespSystemError, "the body is no DataVersion: "+err.Error())
			return
		}
	}
	id := identity(h.ClusterName, h.BrokerName, h.BrokerAddr, h.BrokerID)
	changed, known := p.ns.routes.QueryDataVersion(id, version, p.ns.o.Clock.Now())
	answer := codec.NewResponse(r.Cmd, codec.RespSuccess, "")
	codec.EncodeHeader(answer, &codec.QueryDataVersionResponseHeader{Changed: changed})
	if r.Cmd.Lookup(codec.ExtTopicCount) != nil {
		own, _ := strconv.Atoi(r.Cmd.Get(codec.ExtTopicCount)) // 0 if it is not told
		answer.Set(codec.ExtTopicCount, strconv.Itoa(p.ns.routes.countTopics(id, own)))
		p.ns.file.saveSoon()
	}
	if known != nil {
		replyWithJSON(r, answer, known)
		return
	}
	r.Reply(answer)
}

func (p *BrokerProcessor) heartbeat(r *rpc.Request, h *codec.BrokerHeartbeatRequestHeader) {
	p.ns.routes.Heartbeat(h.ClusterName, h.BrokerAddr, p.ns.o.Clock.Now())
	r.OK()
}

func (p *BrokerProcessor) memberGroup(r *rpc.Request, h *codec.GetBrokerMemberGroupRequestHeader) {
	g := p.ns.routes.MemberGroup(h.ClusterName, h.BrokerName)
	replyJSON(r, body.GetBrokerMemberGroupResponseBody{BrokerMemberGroup: g})
}

func (p *BrokerProcessor) changePerm(r *rpc.Request, h *codec.BrokerNameRequestHeader) {
	var n int
	if r.Cmd.Code == codec.ReqWipeWritePermOfBroker {
		n = p.ns.routes.WipeWritePerm(h.BrokerName)
		p.ns.file.save()
		r.ReplyHeader(&codec.WipeWritePermOfBrokerResponseHeader{WipeTopicCount: int32(n)})
	} else {
		n = p.ns.routes.AddWritePerm(h.BrokerName)
		p.ns.file.save()
		r.ReplyHeader(&codec.AddWritePermOfBrokerResponseHeader{AddTopicCount: int32(n)})
	}
	p.ns.o.Log.Info("write permission of a broker changed", "code", r.Cmd.Code, "broker", h.BrokerName,
		"topics", n, "remote", r.Conn().RemoteAddr())
}
