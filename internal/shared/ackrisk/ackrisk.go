// Package ackrisk recognizes the settings with which an automatic failover loses acknowledged messages. The broker's
// log, the doctor and the console all warn of them.
package ackrisk

import "skylark/config"

// The risk and what to do about it.
const (
	Risk   = "a failover can lose acknowledged messages, because sends do not wait for the replicas that can be elected"
	Remedy = "set haAckRule=majority and totalReplicas, or allAckInSyncStateSet=true"
)

// Exists reports whether a broker with these settings runs the risk.
func Exists(set *config.Set) bool {
	return set.Broker().EnableControllerMode && !set.Store().EnableDLegerCommitLog && !set.Store().AllAckInSyncStateSet &&
		set.Own().HaAckRule != "majority"
}

// ExistsIn is Exists for the settings that a running broker has listed.
func ExistsIn(settings map[string]string) bool {
	return settings["enableControllerMode"] == "true" && settings["allAckInSyncStateSet"] != "true" &&
		settings["haAckRule"] != "majority"
}
