// Package liveness holds the header fields with which servers tell which broker is current, and whether it serves.
// They extend Java's requests and responses. Java and older releases ignore them.
package liveness

const (
	// MasterVersions in GET_BROKER_CLUSTER_INFO asks for a response field of the same name. That is a JSON object with the
	// data version of each broker name's master, whose stateVersion is the master epoch.
	MasterVersions = "masterVersions"
	// NotServing in CHECK_CLIENT_CONFIG asks for a response field of the same name. That says why the broker cannot serve
	// clients, and is absent if it can.
	NotServing = "notServing"
	// MasterEpoch in that response is the epoch in which the broker takes itself for the master. It is absent on a slave,
	// with fixed roles, and while the role is being handed over.
	MasterEpoch = "masterEpoch"
	// CutOff in that response marks a slave that cannot reach its master, or cannot copy its log.
	CutOff = "cutOff"
	// StartMillis in REGISTER_BROKER is when the broker's process started.
	StartMillis = "startMillis"
	// Staying in REGISTER_BROKER says that the broker is not being retired, even if none of its topics is writable.
	Staying = "staying"
)
