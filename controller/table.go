package controller

import (
	"skylark/codec"
	"skylark/controller/node"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// register binds the request codes to their processors and pools. Heartbeats are heard on the event loops and Raft has a
// pool of its own: what keeps brokers and leaders alive does not wait behind requests.
func (c *Controller) register(onLoop bool) {
	cfg := c.settings()
	requests := c.server.NewPool(rpc.PoolOptions{Name: "controllerRequest", Workers: cfg.ControllerThreadPoolNums,
		Capacity: cfg.ControllerRequestThreadPoolQueueCapacity})
	raft := c.server.NewPool(rpc.PoolOptions{Name: "raft", Workers: node.MaxPeers, Capacity: maxPosted})
	brokers, admin := reqtable.Processor(&BrokerProcessor{c}), reqtable.Processor(&AdminProcessor{c, c.changeable()})

	t := &c.table
	t.Add(codec.ReqBrokerHeartbeat, nil, reqtable.Cluster, reqtable.Update, reqtable.Processor(&HeartbeatProcessor{c}))
	t.Add(codec.ReqControllerRaft, raft, reqtable.Cluster, reqtable.Update, reqtable.Processor(&RaftProcessor{c}))

	t.Add(codec.ReqControllerAlterSyncStateSet, requests, reqtable.Cluster, reqtable.Update, brokers)
	t.Add(codec.ReqControllerElectMaster, requests, reqtable.Cluster, reqtable.Update, brokers)
	t.Add(codec.ReqControllerRegisterBroker, requests, reqtable.Cluster, reqtable.Update, brokers)
	t.Add(codec.ReqControllerGetReplicaInfo, requests, reqtable.Cluster, reqtable.Get, brokers)
	t.Add(codec.ReqControllerGetMetadataInfo, requests, reqtable.Cluster, reqtable.Get, brokers)
	t.Add(codec.ReqControllerGetNextBrokerID, requests, reqtable.Cluster, reqtable.Get, brokers)
	t.Add(codec.ReqControllerApplyBrokerID, requests, reqtable.Cluster, reqtable.Update, brokers)

	t.Add(codec.ReqControllerGetSyncStateData, requests, reqtable.Cluster, reqtable.Get, admin)
	t.Add(codec.ReqCleanBrokerData, requests, reqtable.Cluster, reqtable.Update, admin)
	t.Add(codec.ReqUpdateControllerConfig, requests, reqtable.Cluster, reqtable.Update, admin)
	t.Add(codec.ReqGetControllerConfig, requests, reqtable.Cluster, reqtable.Get, admin)
	t.Add(codec.ReqControllerMembers, requests, reqtable.Cluster, reqtable.Update, reqtable.Processor(&membersProcessor{c}))
	t.Add(codec.ReqGetBrokerRuntimeInfo, requests, reqtable.Cluster, reqtable.Get, reqtable.Processor(&StatusProcessor{c}))
	for _, row := range t.Rows() {
		row.OnLoop = row.Pool == nil || onLoop && row.Pool == requests
	}
	t.Install(c.server)
}
