package namesrv

import (
	"skylark/codec"
	"skylark/internal/shared/reqtable"
)

// isPublic reports whether clients without a cluster certificate may send a request. The settings, and which hosts
// use which topics, are left out on purpose.
func isPublic(row *reqtable.Row) bool {
	switch row.Code {
	case codec.ReqGetRouteInfoByTopic, codec.ReqGetBrokerMemberGroup, codec.ReqGetBrokerClusterInfo, codec.ReqGetKVConfig,
		codec.ReqGetKVListByNamespace, codec.ReqGetAllTopicListFromNameserver, codec.ReqGetTopicsByCluster,
		codec.ReqGetSystemTopicListFromNS, codec.ReqGetUnitTopicList, codec.ReqGetHasUnitSubTopicList,
		codec.ReqGetHasUnitSubUnunitTopicList:
		return true
	}
	return false
}
