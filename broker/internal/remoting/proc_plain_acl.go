package remoting

import (
	"cmp"
	"encoding/json"

	"skylark/broker/internal/local"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/shared/access"
	"skylark/internal/shared/acl"
	"skylark/internal/textenc"
	"skylark/reactor/rpc"
)

// plainACLProcessor serves UPDATE_AND_CREATE_ACL_CONFIG (50), DELETE_ACL_CONFIG (51), GET_BROKER_CLUSTER_ACL_INFO (52),
// UPDATE_GLOBAL_WHITE_ADDRS_CONFIG (53), GET_BROKER_CLUSTER_ACL_CONFIG (54). In Java 4.9: AdminBrokerProcessor.
type plainACLProcessor struct {
	access *access.Service
	config *config.Set
	self   *local.State
}

func failureIf(err error, code int) response {
	if err != nil {
		return failure(code, err.Error()).worded(err)
	}
	return response{}
}

// update keeps what the request omits, except for the admin flag, as in Java.
func (p *plainACLProcessor) update(r *rpc.Request, h *codec.CreateAccessConfigRequestHeader) response {
	return failureIf(p.access.UpdatePlainAccount(h.AccessKey, func(a *acl.PlainAccount) {
		a.SecretKey, a.Admin = cmp.Or(h.SecretKey, a.SecretKey), h.Admin
		a.DefaultTopicPerm = cmp.Or(h.DefaultTopicPerm, a.DefaultTopicPerm)
		a.DefaultGroupPerm = cmp.Or(h.DefaultGroupPerm, a.DefaultGroupPerm)
		if r.Cmd.Lookup("whiteRemoteAddress") != nil {
			a.Trusted = h.WhiteRemoteAddress
		}
		if r.Cmd.Lookup("topicPerms") != nil {
			a.TopicPerms = textenc.SplitList(h.TopicPerms, ",")
		}
		if r.Cmd.Lookup("groupPerms") != nil {
			a.GroupPerms = textenc.SplitList(h.GroupPerms, ",")
		}
	}), codec.RespUpdateAndCreateACLConfigFailed)
}

func (p *plainACLProcessor) delete(_ *rpc.Request, h *codec.DeleteAccessConfigRequestHeader) response {
	return failureIf(p.access.DeletePlainAccount(h.AccessKey), codec.RespDeleteACLConfigFailed)
}

func (p *plainACLProcessor) setTrusted(_ *rpc.Request, h *codec.UpdateGlobalWhiteAddrsRequestHeader) response {
	return failureIf(p.access.SetTrustedAddresses(h.ACLFileFullPath, textenc.SplitList(h.GlobalWhiteAddrs, ",")),
		codec.RespUpdateGlobalWhiteAddrsConfigFailed)
}

func (p *plainACLProcessor) versions(*rpc.Request) response {
	main, all := p.access.PlainVersions()
	mainJSON, errMain := json.Marshal(main)
	allJSON, errAll := json.Marshal(all)
	c := p.config.Broker()
	return headerResult(&codec.GetBrokerACLInfoResponseHeader{Version: string(mainJSON), AllACLFileVersion: string(allJSON),
		BrokerName: c.BrokerName, BrokerAddr: p.self.RouteAddr(), ClusterName: c.BrokerClusterName}, cmp.Or(errMain, errAll))
}

func (p *plainACLProcessor) content(*rpc.Request) response {
	trusted, accounts := p.access.PlainContent()
	return bodyResult(json.Marshal(map[string]any{"globalWhiteAddrs": trusted, "plainAccessConfigs": accounts}))
}
