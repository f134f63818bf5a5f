package remoting

import (
	"skylark/broker/internal/backfill"
	"skylark/broker/internal/cluster"
	"skylark/broker/internal/receive"
	"skylark/codec"
	"skylark/reactor/rpc"
)

// clusterProcessor serves GET_BROKER_HA_STATUS (907), GET_BROKER_EPOCH_CACHE (1007), NOTIFY_BROKER_ROLE_CHANGED (1008),
// NOTIFY_MIN_BROKER_ID_CHANGE (905), EXCHANGE_BROKER_HA_INFO (906), RESET_MASTER_FLUSH_OFFSET (908),
// SKYLARK_HANDOVER (31002), SKYLARK_READ_COMMIT_LOG (31003), SKYLARK_FOLLOW_STATE (31020). In Java: AdminBrokerProcessor.
type clusterProcessor struct {
	node    *cluster.Node
	receive *receive.Service
}

func (p *clusterProcessor) epochs(*rpc.Request) response {
	return jsonResult(p.node.Epochs())
}

func (p *clusterProcessor) roleChanged(r *rpc.Request, h *codec.NotifyBrokerRoleChangedRequestHeader) response {
	return result(p.node.RoleChanged(h, r.Cmd.Body))
}

func (p *clusterProcessor) minIDChanged(_ *rpc.Request, h *codec.NotifyMinBrokerIDChangeRequestHeader) response {
	p.node.MinBrokerIDChanged(h)
	return response{}
}

func (p *clusterProcessor) exchange(_ *rpc.Request, h *codec.ExchangeHAInfoHeader) response {
	if own := p.node.ExchangeHAInfo(h); own != nil {
		return response{header: own}
	} else if h.MasterHAAddress != "" {
		return bodyResult(p.receive.ActingLocks())
	}
	return response{}
}

func (p *clusterProcessor) resetFlushOffset(_ *rpc.Request, h *codec.ResetMasterFlushOffsetRequestHeader) response {
	p.node.SetMasterFlushedOffset(h.MasterFlushOffset)
	return response{}
}

func (p *clusterProcessor) handOver(_ *rpc.Request, h *codec.HandoverRequestHeader) response {
	if h.Prepare {
		return result(p.node.PrepareTakeover())
	}
	return headerResult(p.node.HandOver(h))
}

func (p *clusterProcessor) readLog(_ *rpc.Request, h *cluster.ReadLogHeader) response {
	return bodyResult(p.node.ReadLog(h))
}

func (p *clusterProcessor) followState(r *rpc.Request, h *cluster.FollowStateHeader) response {
	answer, err := p.node.ServeFollowState(r.Conn(), h)
	if err == nil {
		answer.KeepsReaders = true
	}
	return response{header: answer, body: p.node.Horizons()}.unless(err)
}

func (p *clusterProcessor) listArchive(_ *rpc.Request, h *backfill.ListHeader) response {
	status, page, err := p.node.ListArchive(h)
	return response{header: status, body: page}.unless(err)
}

func (p *clusterProcessor) readArchive(_ *rpc.Request, h *backfill.ReadHeader) response {
	return bodyResult(p.node.ReadArchive(h))
}
