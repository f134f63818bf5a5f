package insight

// ReadersHeader is the header of SKYLARK_LIST_READERS. Without a topic, it asks for all.
type ReadersHeader struct {
	Topic string `ext:"topic"`
	// Early asks for nothing but Readers.Early and Readers.Former.
	Early bool `ext:"early"`
	// Owed adds to Readers.List the broadcasting consumers that are owed messages here, and have yet to come for them.
	Owed bool `ext:"owed"`
}

// Readers is the response to SKYLARK_LIST_READERS.
type Readers struct {
	List []Reader `json:"list"`
	// Incomplete says that a topic was read where no list was kept, for example before an upgrade.
	Incomplete bool `json:"incomplete,omitempty"`
	// LacksSlave says that a replica, which may know other readers, is not connected.
	LacksSlave bool `json:"lacksSlave,omitempty"`
	// Doubtful are the groups that may have unlisted clients for one of these reasons. They are known to broadcast, or have a
	// retry topic and no offsets: a group's first heartbeat makes that topic, in RocketMQ too.
	Doubtful []string `json:"doubtful,omitempty"`
	// Clustering are the groups on the list that have committed in a topic since they last broadcast. It names no clients.
	Clustering []Reader `json:"clustering,omitempty"`
	// Gap says that readers may be missing whose groups the broker cannot name, or may not show.
	Gap bool `json:"gap,omitempty"`
	// Starting says that running consumers may be missing until their next heartbeat.
	Starting bool `json:"starting,omitempty"`
	// Early are the broadcasting consumers that have subscribed to a topic while the broker did not have it.
	Early []EarlyReader `json:"early,omitempty"`
	// Former are the clustering groups that had offsets in a deleted topic, and have yet to pass them in a new one.
	Former []Reader `json:"former,omitempty"`
}

// EarlyReader is a Reader with the time in ms of its first heartbeat.
type EarlyReader struct {
	Reader
	Since int64 `json:"since"`
}

// Reader is a consumer of a topic that keeps its own offsets. It need not be connected.
type Reader struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
	// Client is the id of a broadcasting consumer. It is empty for a group that has pulled without committing.
	Client string `json:"client,omitempty"`
}

// OtherClients stands for the broadcasting consumers whose ids a broker does not keep, or may not show.
const OtherClients = "others"
