package remoting

import (
	"skylark/codec"
	"skylark/internal/latency"
	"skylark/internal/shared/access"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

const topicAndGroup = reqtable.Topic | reqtable.Group

// addRows fills the request table. docs/reference/requests.md is generated from this file.
func (s *Server) addRows() {
	t, p, o := &s.table, &s.pools, &s.o
	addSendRows(t, p, o)
	addConsumeRows(t, p, o)
	addLiteRows(t, p, o)
	addClientRows(t, p, o)
	addMetadataRows(t, p, o)
	addQueryRows(t, p, o)
	addClusterRows(t, p, o)
	addAccessRows(t, p, o)
}

// addShared adds the row of a request that producers or consumers make, through any protocol or proxy.
func addShared(t *reqtable.Table, code int, pool *rpc.Pool, h reqtable.Handler) *reqtable.Row {
	need := access.ClientNeed(code)
	return t.Add(code, pool, need.Resource, need.Action, h)
}

func addSendRows(t *reqtable.Table, p *pools, o *Options) {
	send := &sendProcessor{o.Produce, o.Durable, o.Config, o.Self}
	for _, code := range []int{codec.ReqSendMessage, codec.ReqSendMessageV2, codec.ReqSendBatchMessage} {
		row := addShared(t, code, p.send, reqtable.Handler{Parse: send.parse, Serve: send.serve})
		row.OnLoop, row.Class = o.Config.Own().SendOnLoop, latency.Send
	}
	addShared(t, codec.ReqSendReplyMessage, p.reply, handle(send.parseInto, send.reply))
	addShared(t, codec.ReqSendReplyMessageV2, p.reply, handle(send.parseInto, send.reply))
	addShared(t, codec.ReqRecallMessage, p.send, withHeader(send.recall))

	tx := &transactionProcessor{o.Delivery, o.Durable, o.Log, guard{o}}
	end := addShared(t, codec.ReqEndTransaction, p.endTransaction, reqtable.Handler{Parse: parseEnd, Serve: tx.end})
	end.OnLoop = o.Config.Own().SendOnLoop
	t.Add(codec.ReqResumeCheckHalfMessage, p.admin, reqtable.Topic, reqtable.Update, withHeader(tx.resume))
}

func addConsumeRows(t *reqtable.Table, p *pools, o *Options) {
	pull := reqtable.Handler{Parse: parsePull, Serve: pullProcessor{o.Consume, guard{o}}.serve}
	for _, row := range []*reqtable.Row{
		addShared(t, codec.ReqPullMessage, p.pull, pull),
		addShared(t, codec.ReqLitePullMessage, p.litePull, pull),
	} {
		row.OnLoop, row.Class = o.Config.Own().PullOnLoop, latency.Pull
	}

	consumer := &consumerProcessor{o.Consume, o.Durable, staticQueues{o.StaticQueues}}
	addShared(t, codec.ReqConsumerSendMsgBack, p.send, consumer.sendBacks(o))
	// Clients do not wait for a commit. In a pool, their next one or the query of the queue's next owner could overtake it.
	addShared(t, codec.ReqUpdateConsumerOffset, p.consumerManage, consumer.commits(o)).OnLoop = true
	addShared(t, codec.ReqQueryConsumerOffset, p.consumerManage, withHeader(consumer.offset))
	addShared(t, codec.ReqQueryAssignment, p.loadBalance, withBody(asks(consumer.consume.Assign, jsonResult)))
	t.Add(codec.ReqSetMessageRequestMode, p.loadBalance, topicAndGroup, reqtable.Update,
		withBody(administers(o, consumer.setMode)))
	t.Add(codec.ReqGetAllMessageRequestMode, p.admin, reqtable.Cluster, reqtable.Get, shows(consumer.consume.RequestModes))

	pops, acks := &popProcessor{o.Receive, guard{o}}, &ackProcessor{o.Receive, o.Durable, o.Topics, o.Groups}
	addShared(t, codec.ReqPeekMessage, p.pull, withHeader(pops.peek))
	addShared(t, codec.ReqPopMessage, p.pull, handle(parsePoll, pops.pop))
	addShared(t, codec.ReqPopLiteMessage, p.pull, handle(parseLitePop, pops.pop))
	addShared(t, codec.ReqNotification, p.pull, handle(parsePoll, pops.watch))
	addShared(t, codec.ReqPollingInfo, p.pull, withHeader(pops.pollCount))
	addShared(t, codec.ReqAckMessage, p.ack, handle(acks.parse, acks.ack))
	addShared(t, codec.ReqBatchAckMessage, p.ack, handle(parseBatchAck, acks.batch))
	addShared(t, codec.ReqChangeMessageInvisibleTime, p.ack, withHeader(acks.changeInvisible))
}

func addLiteRows(t *reqtable.Table, p *pools, o *Options) {
	l := liteProcessor{o.Receive.Lite()}
	addShared(t, codec.ReqLiteSubscriptionCtl, p.consumerManage, withBody(progress(o, l.subscribe)))
	t.Add(codec.ReqGetBrokerLiteInfo, p.admin, reqtable.Cluster, reqtable.Get, shows(l.lite.BrokerInfo))
	t.Add(codec.ReqGetParentTopicInfo, p.admin, reqtable.Topic, reqtable.Get, withHeader(l.parent))
	t.Add(codec.ReqGetLiteTopicInfo, p.admin, reqtable.Topic, reqtable.Get, withHeader(asks(l.lite.TopicInfo, jsonResult)))
	t.Add(codec.ReqGetLiteClientInfo, p.admin, reqtable.Group, reqtable.Get, withHeader(asks(l.lite.ClientInfo, jsonResult)))
	t.Add(codec.ReqGetLiteGroupInfo, p.admin, reqtable.Group, reqtable.Get, withHeader(asks(l.lite.GroupInfo, jsonResult)))
	t.Add(codec.ReqTriggerLiteDispatch, p.admin, reqtable.Group, reqtable.Update, withHeader(l.dispatch))
}

func addClientRows(t *reqtable.Table, p *pools, o *Options) {
	client := &clientProcessor{o.Clients, o.Cluster, o.Durable, o.Mirrors, o.Receive, o.StaticQueues, o.IsOtherBroker}
	heartbeats := addShared(t, codec.ReqHeartBeat, p.heartbeat, client.heartbeats())
	heartbeats.OnLoop = true
	addShared(t, codec.ReqUnregisterClient, p.clientManage, withHeader(client.unregister))
	addShared(t, codec.ReqCheckClientConfig, p.clientManage, handle(parseClientBody, client.checkConfig))
	addShared(t, codec.ReqGetConsumerListByGroup, p.consumerManage, withHeader(client.consumerIDs))
	addShared(t, codec.ReqLockBatchMQ, p.admin, client.locks(o, client.lock)).OnLoop = true
	addShared(t, codec.ReqUnlockBatchMQ, p.admin, client.locks(o, client.unlock)).OnLoop = true
	addShared(t, codec.ReqGetConsumerConnectionList, p.admin, withHeader(client.consumers))
	t.Add(codec.ReqGetProducerConnectionList, p.admin, reqtable.Cluster, reqtable.Get, withHeader(client.producers))
	t.Add(codec.ReqGetAllProducerInfo, p.admin, reqtable.Cluster, reqtable.Get, shows(client.clients.AllProducers))

	relay := &relayProcessor{o.Manage, o.Clients.Consumers(), o.Server, o.InFlight, o.Config.Broker().BrokerName, o.Log}
	t.Add(codec.ReqGetConsumerRunningInfo, p.admin, reqtable.Group, reqtable.Get, withHeader(relay.runningInfo))
	t.Add(codec.ReqConsumeMessageDirectly, p.admin, topicAndGroup, reqtable.Sub, withHeader(relay.consumeDirectly))
	t.Add(codec.ReqInvokeBrokerToGetConsumerStatus, p.admin, topicAndGroup, reqtable.Get, withHeader(relay.status))
	t.Add(codec.ReqInvokeBrokerToResetOffset, p.admin, topicAndGroup, reqtable.Update,
		withHeader(administers(o, relay.resetOffsets)))
}

func addMetadataRows(t *reqtable.Table, p *pools, o *Options) {
	topics := &topicProcessor{o.Manage, o.Topics, o.StaticQueues, o.Cluster, o.Statics, o.Mirrors, o.Consume, guard{o}}
	t.Add(codec.ReqUpdateAndCreateTopic, p.admin, reqtable.Topic, reqtable.Create, withHeader(administers(o, topics.update)))
	t.Add(codec.ReqUpdateAndCreateTopicList, p.admin, reqtable.Topic, reqtable.Create,
		withBody(administers(o, topics.updateList)))
	t.Add(codec.ReqUpdateAndCreateStaticTopic, p.admin, reqtable.Topic, reqtable.Create,
		handle(parseStaticTopic, administers(o, topics.updateStatic)))
	t.Add(codec.ReqDeleteTopicInBroker, p.admin, reqtable.Topic, reqtable.Delete, withHeader(administers(o, topics.delete)))
	t.Add(codec.ReqPurgeTopic, p.admin, reqtable.Topic, reqtable.Delete, withHeader(administers(o, topics.purge)))
	t.Add(codec.ReqPreviewLoss, p.admin, reqtable.Topic, reqtable.Get,
		withHeader(asks(topics.manage.PreviewLoss, standardJSON)))
	t.Add(codec.ReqDeleteTopicInBrokerList, p.admin, reqtable.Topic, reqtable.Delete,
		withBody(administers(o, topics.deleteList)))
	t.Add(codec.ReqGetTopicConfig, p.admin, reqtable.Topic, reqtable.Get, withHeader(topics.get))
	t.Add(codec.ReqGetTopicStatsInfo, p.admin, reqtable.Topic, reqtable.Get, withHeader(topics.stats))
	t.Add(codec.ReqListReaders, p.admin, reqtable.Topic, reqtable.Get, withHeader(topics.readers))
	t.Add(codec.ReqQueryTopicConsumeByWho, p.admin, reqtable.Topic, reqtable.Get, withHeader(topics.groups))
	t.Add(codec.ReqGetSystemTopicListFromBroker, p.admin, reqtable.Topic, reqtable.List, noArgs(topics.system))
	// Not in the admin pool, whose workers wait for slaves to make this request.
	t.Add(codec.ReqGetAllTopicConfig, p.clientManage, reqtable.Topic, reqtable.List, handle(parseAllTopics, topics.all))

	groups := &groupProcessor{o.Manage, o.Groups}
	t.Add(codec.ReqUpdateAndCreateSubscriptionGroup, p.admin, reqtable.Group, reqtable.Create,
		withBody(administers(o, groups.update)))
	t.Add(codec.ReqUpdateAndCreateSubscriptionGroupList, p.admin, reqtable.Group, reqtable.Create,
		withBody(administers(o, groups.updateList)))
	t.Add(codec.ReqDeleteSubscriptionGroup, p.admin, reqtable.Group, reqtable.Delete,
		withHeader(administers(o, groups.delete)))
	t.Add(codec.ReqDeleteSubscriptionGroupList, p.admin, reqtable.Group, reqtable.Delete,
		withBody(administers(o, groups.deleteList)))
	t.Add(codec.ReqGetSubscriptionGroupConfig, p.admin, reqtable.Group, reqtable.Get, withHeader(groups.get))
	t.Add(codec.ReqGetAllSubscriptionGroupConfig, p.admin, reqtable.Group, reqtable.List, noArgs(groups.all))
	t.Add(codec.ReqUpdateAndGetGroupForbidden, p.admin, topicAndGroup, reqtable.Update, withHeader(groups.accessIn(o)))
	t.Add(codec.ReqCloneGroupOffset, p.admin, topicAndGroup, reqtable.Update, withHeader(administers(o, groups.cloneOffsets)))
	t.Add(codec.ReqQueryTopicsByConsumer, p.admin, reqtable.Group, reqtable.Get, withHeader(groups.topics))
	t.Add(codec.ReqQuerySubscriptionByConsumer, p.admin, topicAndGroup, reqtable.Get, withHeader(groups.subscription))

	settings := &configProcessor{o.Settings, o.Self.StartMillis}
	t.Add(codec.ReqGetBrokerConfig, p.admin, reqtable.Cluster, reqtable.Get, noArgs(settings.get))
	t.Add(codec.ReqUpdateBrokerConfig, p.admin, reqtable.Cluster, reqtable.Update, noArgs(settings.update))

	mirrors := &mirrorProcessor{o.Mirrors}
	t.Add(codec.ReqListMirrors, p.admin, reqtable.Cluster, reqtable.Get, withHeader(mirrors.list))
	t.Add(codec.ReqChangeMirror, p.admin, reqtable.Cluster, reqtable.Update,
		handle(parseMirrorChange, administers(o, asks(mirrors.mirrors.Change, standardJSON))))

	retirement := &retireProcessor{o.Retire}
	t.Add(codec.ReqGetRetirement, p.admin, reqtable.Cluster, reqtable.Get, noArgs(retirement.get))
	t.Add(codec.ReqChangeRetirement, p.admin, reqtable.Cluster, reqtable.Update, withHeader(administers(o, retirement.change)))
	// It is polled, and only goes on with what the change has ordered.
	t.Add(codec.ReqPassMessages, p.admin, reqtable.Cluster, reqtable.Get, noArgs(retirement.pass))

	storage := &storageProcessor{o.Manage, o.Cold, o.Log}
	t.Add(codec.ReqCleanExpiredConsumeQueue, p.admin, reqtable.Cluster, reqtable.Update, noArgs(storage.cleanQueues))
	t.Add(codec.ReqCleanUnusedTopic, p.admin, reqtable.Cluster, reqtable.Update, noArgs(storage.cleanTopics))
	t.Add(codec.ReqDeleteExpiredCommitLog, p.admin, reqtable.Cluster, reqtable.Update, noArgs(storage.cleanLog))
	t.Add(codec.ReqSetCommitLogReadMode, p.admin, reqtable.Cluster, reqtable.Update, noArgs(storage.setReadMode))
	t.Add(codec.ReqUpdateColdDataFlowCtrConfig, p.admin, reqtable.Cluster, reqtable.Update, noArgs(storage.setColdLimits))
	t.Add(codec.ReqRemoveColdDataFlowCtrConfig, p.admin, reqtable.Cluster, reqtable.Update, noArgs(storage.removeColdLimit))
	t.Add(codec.ReqGetColdDataFlowCtrInfo, p.admin, reqtable.Cluster, reqtable.Get, noArgs(storage.coldInfo))
}

func addQueryRows(t *reqtable.Table, p *pools, o *Options) {
	query := &queryProcessor{o.Manage, o.Consume, o.Cluster, staticQueues{o.StaticQueues}, guard{o}}
	addShared(t, codec.ReqQueryMessage, p.query, withHeader(query.byKey))
	t.Add(codec.ReqSearchMessages, p.search, reqtable.Topic, reqtable.Sub, withHeader((&searchProcessor{o.Manage}).scan))
	t.Add(codec.ReqViewMessageByID, p.query, reqtable.Topic, reqtable.Get, withHeader(query.byOffset))
	addShared(t, codec.ReqSearchOffsetByTimestamp, p.admin, withHeader(query.searchOffset))
	proving(o, addShared(t, codec.ReqGetMaxOffset, p.admin, withHeader(query.maxOffset)))
	addShared(t, codec.ReqGetMinOffset, p.admin, withHeader(query.minOffset))
	addShared(t, codec.ReqGetEarliestMsgStoreTime, p.admin, withHeader(query.earliestTime))
	t.Add(codec.ReqQueryConsumeQueue, p.admin, topicAndGroup, reqtable.Get, withHeader(query.consumeQueue))

	stats := &statsProcessor{o.Manage, o.Offsets, o.Self, guard{o}}
	t.Add(codec.ReqGetConsumeStats, p.admin, topicAndGroup, reqtable.Get, handle(parseConsumeStats, stats.progress))
	t.Add(codec.ReqQueryConsumeTimeSpan, p.admin, topicAndGroup, reqtable.Get, withHeader(stats.timeSpan))
	t.Add(codec.ReqQueryCorrectionOffset, p.admin, topicAndGroup, reqtable.Get, withHeader(stats.correction))
	t.Add(codec.ReqGetBrokerConsumeStats, p.admin, reqtable.Cluster, reqtable.Get, withHeader(stats.allProgress))
	t.Add(codec.ReqViewBrokerStatsData, p.admin, reqtable.Cluster, reqtable.Get, withHeader(stats.statistic))
	t.Add(codec.ReqGetBrokerRuntimeInfo, p.admin, reqtable.Cluster, reqtable.Get, noArgs(stats.runtimeInfo))
	t.Add(codec.ReqGetAllConsumerOffset, p.admin, reqtable.Cluster, reqtable.Get, noArgs(polled(o, stats.allOffsets)))

	disk := &diskUseProcessor{o.Manage}
	t.Add(codec.ReqGetTopicUsage, p.admin, reqtable.Topic, reqtable.Get, withHeader(disk.topic))
	t.Add(codec.ReqListTopicUsage, p.admin, reqtable.Topic, reqtable.List, noArgs(disk.topics))
	t.Add(codec.ReqPreviewRetention, p.admin, reqtable.Cluster, reqtable.Get,
		withHeader(asks(disk.manage.PreviewRetention, standardJSON)))

	tools := &insightProcessor{o.Manage, guard{o}, o.Access.Audit, o.Durable}
	t.Add(codec.ReqListGroups, p.admin, reqtable.Group, reqtable.List, noArgs(tools.groups))
	t.Add(codec.ReqGetActivity, p.admin, reqtable.Topic|reqtable.Group, reqtable.Get, withHeader(tools.activity))
	t.Add(codec.ReqInspectGroup, p.admin, reqtable.Group, reqtable.Get, withHeader(tools.group))
	t.Add(codec.ReqListPending, p.admin, reqtable.Cluster, reqtable.Get, withHeader(tools.pending))
	t.Add(codec.ReqGetAuditLog, p.admin, reqtable.Cluster, reqtable.Get, noArgs(tools.auditLog))
	t.Add(codec.ReqResendToPop, p.admin, reqtable.Group, reqtable.Sub, withHeader(tools.resend))

	timers := &timerProcessor{o.Delivery}
	t.Add(codec.ReqGetAllDelayOffset, p.admin, reqtable.Cluster, reqtable.Get, noArgs(polled(o, timers.delayOffsets)))
	t.Add(codec.ReqGetTimerCheckPoint, p.admin, reqtable.Cluster, reqtable.Get, noArgs(polled(o, timers.checkpoint)))
	t.Add(codec.ReqGetTimerMetrics, p.admin, reqtable.Cluster, reqtable.Get, noArgs(timers.metrics))
	t.Add(codec.ReqSwitchTimerEngine, p.admin, reqtable.Cluster, reqtable.Update, withHeader(timers.switchEngine))
}

func addClusterRows(t *reqtable.Table, p *pools, o *Options) {
	node := &clusterProcessor{o.Cluster, o.Receive}
	t.Add(codec.ReqGetBrokerHAStatus, p.admin, reqtable.Cluster, reqtable.Get, shows(node.node.HAInfo))
	t.Add(codec.ReqGetBrokerEpochCache, p.admin, reqtable.Cluster, reqtable.Get, noArgs(node.epochs))
	t.Add(codec.ReqNotifyBrokerRoleChanged, p.admin, reqtable.Cluster, reqtable.Update, withHeader(node.roleChanged))
	t.Add(codec.ReqNotifyMinBrokerIDChange, p.admin, reqtable.Cluster, reqtable.Update, withHeader(node.minIDChanged))
	t.Add(codec.ReqExchangeBrokerHAInfo, p.admin, reqtable.Cluster, reqtable.Update, withHeader(node.exchange))
	t.Add(codec.ReqResetMasterFlushOffset, p.admin, reqtable.Cluster, reqtable.Update, withHeader(node.resetFlushOffset))
	t.Add(codec.ReqHandover, p.handover, reqtable.Cluster, reqtable.Update, withHeader(node.handOver))
	// Not in the admin pool, whose workers wait for slaves.
	t.Add(codec.ReqFollowState, p.clientManage, reqtable.Cluster, reqtable.Update, withHeader(node.followState))
	// They return the messages of every topic, so the right to read cluster state is not enough.
	t.Add(codec.ReqReadCommitLog, p.query, reqtable.Cluster, reqtable.Update, withHeader(node.readLog))
	t.Add(codec.ReqListArchive, p.query, reqtable.Cluster, reqtable.Update, withHeader(node.listArchive))
	t.Add(codec.ReqReadArchive, p.query, reqtable.Cluster, reqtable.Update, withHeader(node.readArchive))
}

// addAccessRows adds the requests of the ACL version that is in use.
func addAccessRows(t *reqtable.Table, p *pools, o *Options) {
	if o.Access.HasUsers() {
		users := &userProcessor{guard: guard{o}, access: o.Access, node: o.Cluster}
		t.Add(codec.ReqAuthCreateUser, p.admin, reqtable.Cluster, reqtable.Update,
			handle(parseUser, administers(o, users.create)))
		t.Add(codec.ReqAuthUpdateUser, p.admin, reqtable.Cluster, reqtable.Update,
			handle(parseUser, administers(o, users.update)))
		t.Add(codec.ReqAuthDeleteUser, p.admin, reqtable.Cluster, reqtable.Update, withHeader(administers(o, users.delete)))
		t.Add(codec.ReqAuthGetUser, p.admin, reqtable.Cluster, reqtable.Get, withHeader(users.get))
		t.Add(codec.ReqAuthListUser, p.admin, reqtable.Cluster, reqtable.Get, withHeader(users.list))
		t.Add(codec.ReqAuthCreateACL, p.admin, reqtable.Cluster, reqtable.Update,
			handle(parseACL, administers(o, users.mergeACL)))
		t.Add(codec.ReqAuthUpdateACL, p.admin, reqtable.Cluster, reqtable.Update,
			handle(parseACL, administers(o, users.mergeACL)))
		t.Add(codec.ReqAuthDeleteACL, p.admin, reqtable.Cluster, reqtable.Update, withHeader(administers(o, users.deleteACL)))
		t.Add(codec.ReqAuthGetACL, p.admin, reqtable.Cluster, reqtable.Get, withHeader(users.getACL))
		t.Add(codec.ReqAuthListACL, p.admin, reqtable.Cluster, reqtable.Get, withHeader(users.listACLs))
		// Not in the admin pool, whose workers wait for slaves to make this request.
		t.Add(codec.ReqSyncUsers, p.clientManage, reqtable.Cluster, reqtable.Update, withHeader(users.sync))
	}
	if o.Access.HasPlainFiles() {
		plain := &plainACLProcessor{o.Access, o.Config, o.Self}
		t.Add(codec.ReqUpdateAndCreateACLConfig, p.admin, reqtable.Cluster, reqtable.Update, withHeader(plain.update))
		t.Add(codec.ReqDeleteACLConfig, p.admin, reqtable.Cluster, reqtable.Update, withHeader(plain.delete))
		t.Add(codec.ReqUpdateGlobalWhiteAddrsConfig, p.admin, reqtable.Cluster, reqtable.Update, withHeader(plain.setTrusted))
		t.Add(codec.ReqGetBrokerClusterACLInfo, p.admin, reqtable.Cluster, reqtable.Get, noArgs(plain.versions))
		t.Add(codec.ReqGetBrokerClusterACLConfig, p.admin, reqtable.Cluster, reqtable.Get, noArgs(plain.content))
	}
}
