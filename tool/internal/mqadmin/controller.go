package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/protocol"
	"skylark/internal/textenc"
)

func controllerCommands() []command {
	const at, watched = "a:controllerAddress! ", "b:brokerName/broker c:clusterName/cluster i:interval/int"
	return []command{
		{"getControllerMetaData", "Show the controllers and their leader.", at, controllerMetadata},
		{"getSyncStateSet", "Show which replicas are in sync.", at + watched, syncStateSet},
		{"getBrokerEpoch", "Show the epochs in each replica's log.", watched, brokerEpochs},
		{"electMaster", "Make a replica the master.", at + "b:brokerId/long! bn:brokerName! c:clusterName/cluster!", electMaster},
		{"cleanBrokerMetadata", "Make the controllers forget replicas.",
			at + "b:brokerControllerIdsToClean bn:brokerName! c:clusterName/cluster l:cleanLivingBroker/switch", cleanReplicas},
		{"resetMasterFlushOffset", "Set how far a slave takes its master's log to be flushed.",
			"b:brokerAddr/addr! o:offset/long!", resetMasterFlushOffset},
	}
}

func (c *call) callController(addr string, req *codec.Command) (*codec.Command, error) {
	return c.Call(c.ctx, ops.Broker{Name: "controller", Addr: addr}, req)
}

// controllers returns the view of the first controller that knows a leader.
func (c *call) controllers() (meta codec.GetMetadataResponseHeader, err error) {
	addrs, err := client.SplitAddrs(c.text("controllerAddress"))
	if err != nil || len(addrs) == 0 {
		return meta, ops.Invalidf("-a: %w", cmp.Or(err, errors.New("give HOST:PORT")))
	}
	return protocol.FindLeader(c.callController, addrs...)
}

func (c *call) callLeader(req *codec.Command) (*codec.Command, error) {
	meta, err := c.controllers()
	if err != nil {
		return nil, err
	}
	return c.callController(meta.ControllerLeaderAddress, req)
}

// sayFields prints an empty line, and then one for each pair of name and value.
func (c *call) sayFields(pairs ...any) {
	c.say("")
	for pair := range slices.Chunk(pairs, 2) {
		c.say("#%s\t%v", pair...)
	}
}

func orNull[T any](p *T) any {
	if p == nil {
		return "null"
	}
	return *p
}

func controllerMetadata(c *call) error {
	meta, err := c.controllers()
	if err == nil || meta.Group != "" {
		c.sayFields("ControllerGroup", meta.Group, "ControllerLeaderId", cmp.Or(meta.ControllerLeaderID, "null"),
			"ControllerLeaderAddress", cmp.Or(meta.ControllerLeaderAddress, "null"))
	}
	for _, peer := range textenc.SplitList(meta.Peers, ";") {
		c.say("#Peer:\t%s", peer)
	}
	return err
}

var errNoSelection = ops.Invalidf("give -b or -c")

func syncStateSet(c *call) error {
	var names []string
	if c.Broker != "" { // works without name servers
		names = []string{c.Broker}
	} else if c.Cluster == "" {
		return errNoSelection
	} else if err := c.each(c.Readers, func(b ops.Broker) error { names = append(names, b.Name); return nil }); err != nil {
		return err
	}
	req := ops.BodyRequest(codec.ReqControllerGetSyncStateData, nil, names)
	all, err := ops.Decode[body.BrokerReplicasInfo](c.callLeader(req))
	if len(all.ReplicasInfoTable) == 0 {
		return cmp.Or(err, fmt.Errorf("the controllers know no replica of %s", strings.Join(names, ", ")))
	}
	list := func(label string, replicas []*body.ReplicaIdentity) {
		for _, r := range replicas {
			c.say("")
			c.say("%s:\tReplicaIdentity{brokerName='%s', brokerId=%d, brokerAddress='%s', alive=%v}", label, r.BrokerName,
				r.BrokerID, r.BrokerAddress, orNull(r.Alive))
		}
	}
	for _, name := range names {
		if g := all.ReplicasInfoTable[name]; g != nil {
			c.sayFields("brokerName", name, "MasterBrokerId", orNull(g.MasterBrokerID),
				"MasterAddr", cmp.Or(g.MasterAddress, "null"), "MasterEpoch", orNull(g.MasterEpoch),
				"SyncStateSetEpoch", orNull(g.SyncStateSetEpoch), "SyncStateSetNums", len(g.InSyncReplicas))
			list("InSyncReplica", g.InSyncReplicas)
			list("NotInSyncReplica", g.NotInSyncReplicas)
		}
	}
	return err
}

func brokerEpochs(c *call) error {
	if c.Broker+c.Cluster == "" {
		return errNoSelection
	}
	return show(c, c.Brokers, ops.Request(codec.ReqGetBrokerEpochCache, nil), func(b ops.Broker, log body.EpochEntryCache) {
		c.sayFields("clusterName", log.ClusterName, "brokerName", log.BrokerName, "brokerAddr", b.Addr, "brokerId", log.BrokerID)
		for i, e := range log.EpochList {
			if i == len(log.EpochList)-1 {
				e.EndOffset = log.MaxOffset
			}
			c.say("#Epoch: EpochEntry{epoch=%d, startOffset=%d, endOffset=%d}", e.Epoch, e.StartOffset, e.EndOffset)
		}
	})
}

func electMaster(c *call) error {
	h := &codec.ElectMasterRequestHeader{ClusterName: c.Cluster, BrokerName: c.text("brokerName"), BrokerID: c.long("brokerId"),
		DesignateElect: true, InvokeTime: time.Now().UnixMilli()}
	resp, err := c.callLeader(ops.Request(codec.ReqControllerElectMaster, h))
	result, err := ops.Decode[body.ElectMasterResponseBody](resp, err)
	if err != nil {
		return err
	}
	c.sayFields("ClusterName", h.ClusterName, "BrokerName", h.BrokerName, "BrokerMasterAddr", resp.Get("masterAddress"),
		"MasterEpoch", resp.Get("masterEpoch"), "SyncStateSetEpoch", resp.Get("syncStateSetEpoch"))
	if g := result.BrokerMemberGroup; g != nil {
		c.sayPairs("\t#Broker\t%s\t%s", fieldsOf(g.BrokerAddrs))
	}
	return nil
}

var replicaIDs = regexp.MustCompile(`^\d+( *; *\d+)*;?$`)

func cleanReplicas(c *call) error {
	h := &codec.CleanBrokerDataRequestHeader{ClusterName: c.Cluster, BrokerName: c.text("brokerName"),
		BrokerControllerIDsToClean: c.text("brokerControllerIdsToClean"), IsCleanLivingBroker: c.on("cleanLivingBroker"),
		InvokeTime: time.Now().UnixMilli()}
	switch {
	case c.has("brokerControllerIdsToClean") && !replicaIDs.MatchString(h.BrokerControllerIDsToClean): // none would mean all
		return ops.Invalidf("-b is a list of replica ids, such as '1;2'")
	case c.Cluster == "" && !h.IsCleanLivingBroker:
		return ops.Invalidf("give -c, so that the controllers can tell which replicas are alive")
	}
	_, err := c.callLeader(ops.Request(codec.ReqCleanBrokerData, h))
	return c.then(err, "clear broker %s metadata from controller success! ", h.BrokerName)
}

func resetMasterFlushOffset(c *call) error {
	h := &codec.ResetMasterFlushOffsetRequestHeader{MasterFlushOffset: codec.PhyOffset(c.long("offset"))}
	return c.change(c.brokerAt("brokerAddr"), ops.Request(codec.ReqResetMasterFlushOffset, h),
		fmt.Sprintf("reset master flush offset to %d success", h.MasterFlushOffset))
}
