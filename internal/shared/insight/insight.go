// Package insight has the headers and JSON bodies of the requests with which the console and the CLI ask a Skylark broker
// for what Java's requests do not tell. Times are milliseconds since 1970.
package insight

import (
	"skylark/codec"
	"skylark/codec/body"
)

// GroupSummary is an element of the response to SKYLARK_LIST_GROUPS.
type GroupSummary struct {
	Name        string   `json:"name"`
	Topics      []string `json:"topics,omitempty"`
	Members     int      `json:"members,omitempty"`
	Lag         int64    `json:"lag,omitempty"`
	LagMillis   int64    `json:"lagMillis,omitempty"`
	Rate        float64  `json:"rate,omitempty"`
	DeadLetters int64    `json:"deadLetters,omitempty"`
	PassedOver  int64    `json:"passedOver,omitempty"`
	// Pulled is Group.Pulled, if the request has the field WithReaders.
	Pulled []PulledQueue `json:"pulled,omitempty"`
}

// IsOwnGroup reports whether a group belongs to the servers or their tools.
func IsOwnGroup(name string) bool {
	return codec.IsSystemGroup(name) || codec.IsPredefinedGroup(name) && name != codec.DefaultConsumerGroup ||
		name == "CID_"+codec.HeartbeatSyncerTopic
}

// GroupHeader is the header of SKYLARK_INSPECT_GROUP.
type GroupHeader struct {
	Group string `ext:"group,required"`
	// From is the lowest offset that counts for Queue.FirstUnacked.
	From codec.QueueOffset `ext:"from"`
	// ResetTo asks for Group.LiteReset. It is the timestamp of a reset.
	ResetTo *int64 `ext:"resetTo"`
	// Probe asks for Queue.Unavailable, which may take as long as a read from the tier.
	Probe *bool `ext:"probe"`
	// Members asks for a MemberCheck in place of the Group. The broker may wait a second for the members.
	Members *bool `ext:"members"`
}

// MemberCheck is what a broker finds wrong with the members of a group.
type MemberCheck struct {
	// Checked is false if it is decoded from the Group of a broker that does not know GroupHeader.Members.
	Checked bool `json:"checked"`
	// SharedIDs has an address for each consumer, by the client id that they share.
	SharedIDs map[string][]string `json:"sharedIds,omitempty"`
	Denials   []Denial            `json:"denials,omitempty"`
}

// Denial is a user that may not consume in a group, and is a member or has just tried to.
type Denial struct {
	// User is "" if the broker does not know it, or if the caller may not read the audit log.
	User string `json:"user,omitempty"`
	// Resource is that to which it lacks the right Sub, or "" if its credentials are not valid.
	Resource string `json:"resource,omitempty"`
	// Topics are some of the broker's readable topics that it is kept from.
	Topics []string `json:"topics,omitempty"`
	// Member says that a member on this broker has that user.
	Member bool `json:"member,omitempty"`
}

// RunningProtocol is a property of a consumer's report. It is GRPC if a proxy has written the report for a gRPC client.
const RunningProtocol, GRPC = "protocol", "gRPC"

// Group is the response to SKYLARK_INSPECT_GROUP.
type Group struct {
	Config *body.SubscriptionGroupConfig `json:"config"` // nil if only offsets are left
	Queues []Queue                       `json:"queues"`
	// Hidden are the queues beyond readQueueNums in which the group has unfinished messages.
	Hidden []Queue `json:"hidden,omitempty"`
	// Closed are the topics that a permission keeps a broadcasting group from. It has no Queues there.
	Closed []string `json:"closed,omitempty"`
	// MayNotBroadcast means that the group's settings refuse its broadcasting push consumers.
	MayNotBroadcast bool `json:"mayNotBroadcast,omitempty"`
	// Pulled are the queues of the other topics in which the group has offsets, or has pulled since the broker started.
	Pulled []PulledQueue `json:"pulled,omitempty"`
	// LiteReset is what a reset of the parent topic would do. ResetsLite is false if resets do not reach lite topics here.
	LiteReset  []LiteMove `json:"liteReset,omitempty"`
	ResetsLite bool       `json:"resetsLite,omitempty"`
	// Subscriptions are by topic. An offline group keeps those of its last pulls until the broker restarts.
	Subscriptions map[string]Subscription `json:"subscriptions"`
	// Variants are the filters of the members and of the recent pops, for each topic in which they differ.
	Variants map[string][]Subscription `json:"variants,omitempty"`
	// Differing are two members that subscribe differently, each with its subscriptions.
	Differing []string `json:"differing,omitempty"`
	// Mapped says that the broker has a static topic whose older messages may lie on other brokers.
	Mapped bool `json:"mapped,omitempty"`
	// KnowsOwners is false in a view that was derived from Java's requests.
	KnowsOwners bool `json:"knowsOwners"`
	// Rate is the messages delivered per second, and SentBack the number given back, both over the last minute.
	Rate     float64 `json:"rate"`
	SentBack int64   `json:"sentBack"`
	// InRate is the messages stored per second in the group's topics, over the last minute.
	InRate float64 `json:"inRate"`
	// Limit is max.receive.rate, or 0. Held counts the requests that have waited for it, and Waiting says that some do now.
	Limit   int64 `json:"limit,omitempty"`
	Held    int64 `json:"held,omitempty"`
	Waiting bool  `json:"waiting,omitempty"`
}

// LiteMove is the effect of a reset on the light queue of a lite topic.
type LiteMove struct {
	Queue string            `json:"queue"`
	From  codec.QueueOffset `json:"from"`
	To    codec.QueueOffset `json:"to"`
}

// PulledQueue is how far a group has come in a queue: to its commit, or else to the offset of its last pull.
type PulledQueue struct {
	Topic string            `json:"topic"`
	ID    int32             `json:"id"`
	Done  codec.QueueOffset `json:"done"`
	// Begun is false if the group has only pulled other queues of the topic, or is owed it and has yet to come.
	Begun bool `json:"begun,omitempty"`
}

// WithReaders is a field of QUERY_TOPIC_CONSUME_BY_WHO. It asks also for the groups that may read the topic without
// subscribing or committing. The response has the field HiddenReaders if the caller may not see some of them.
const WithReaders, HiddenReaders = "skylarkWithReaders", "skylarkHiddenReaders"

// Appended is a field of GET_MAX_OFFSET. A master then also counts the messages that wait for its disk or its replicas.
// In controller mode a slave first catches up with its master, or refuses.
const Appended = "skylarkAppended"

// Owed is a field of QUERY_TOPIC_CONSUME_BY_WHO. It asks instead for the groups that are owed all messages of a static
// topic, because their offsets may have been lost with a broker. A broker that knows the field answers with an OwedGroups.
const Owed = "skylarkOwed"

// OwedGroups is empty if it is decoded from the ordinary response.
type OwedGroups struct {
	Owed []string `json:"owed"`
}

// Subscription is a filter expression with its type, TAG or SQL92.
type Subscription struct {
	Type       string `json:"type"`
	Expression string `json:"expression"`
}

// Queue is the progress of a group in one queue.
type Queue struct {
	Topic     string            `json:"topic"`
	ID        int32             `json:"id"`
	Committed codec.QueueOffset `json:"committed"` // never before the queue's first message
	Delivered codec.QueueOffset `json:"delivered"`
	End       codec.QueueOffset `json:"end"`
	Lag       int64             `json:"lag"`
	LagMillis int64             `json:"lagMillis"`
	// Compacted counts the offsets from Delivered on that have no message any more.
	Compacted int64 `json:"compacted,omitempty"`
	// CompactedLater counts those from GroupHeader.From on.
	CompactedLater int64 `json:"compactedLater,omitempty"`
	// Unreadable means that a permission keeps the group from the queue. It is only in the response to SKYLARK_INSPECT_GROUP.
	Unreadable bool `json:"unreadable,omitempty"`
	// Damaged means that the message at Delivered waits for a replica's copy. It is only in the response to
	// SKYLARK_INSPECT_GROUP.
	Damaged bool `json:"damaged,omitempty"`
	// Unavailable means that the message at Delivered is in an archive that cannot be read now. See GroupHeader.Probe.
	Unavailable bool `json:"unavailable,omitempty"`
	// Owner is the client id of the member that holds the queue's lock, or else pulled it last.
	Owner   string `json:"owner,omitempty"`
	Ordered bool   `json:"ordered,omitempty"`
	Popped  bool   `json:"popped,omitempty"`
	// FirstUnacked is the first popped message that is neither acknowledged nor returned.
	FirstUnacked *codec.QueueOffset `json:"firstUnacked,omitempty"`
	// Unacked counts such messages if later ones are acknowledged, since those may lie beyond Delivered.
	Unacked int64 `json:"unacked,omitempty"`
	// AckedAhead means that the message at GroupHeader.From is acknowledged, although Committed has not passed it.
	AckedAhead bool `json:"ackedAhead,omitempty"`
	// AwaitsCommit means that a lite pull consumer has got the lag of this retry queue, and has committed no later message.
	// It is only in the response to SKYLARK_INSPECT_GROUP.
	AwaitsCommit bool `json:"awaitsCommit,omitempty"`
	// StalledMillis is how long an ordered queue has at least waited for the delivered message at Committed.
	StalledMillis int64 `json:"stalledMillis,omitempty"`
	// Expiry is only in the response to SKYLARK_INSPECT_GROUP.
	Expiry Expiry `json:"expiry"`
	// ByKey is set if the group consumes the queue in order by key. Delivered is then how far the queue was read.
	ByKey *KeyOrder `json:"byKey,omitempty"`
	// PassedOver begins at GroupHeader.From.
	PassedOver *PassedOver `json:"passedOver,omitempty"`
	// Segment is set in a static topic. It is only in the response to SKYLARK_INSPECT_GROUP.
	Segment *Segment `json:"segment,omitempty"`
}

// Ready counts the messages that are not delivered yet.
func (q *Queue) Ready() int64 {
	n := int64(q.End-q.Delivered) - q.Compacted
	if q.ByKey != nil {
		n += q.ByKey.Held
	}
	return min(n, q.Lag-q.Unacked)
}

// KeyOrder describes the messages of a queue that wait for their keys.
type KeyOrder struct {
	Held int64 `json:"held"`
	// FirstHeld is the first of them from GroupHeader.From on, or -1.
	FirstHeld codec.QueueOffset `json:"firstHeld"`
	// FirstKey is the key of that message, if it could be read. It is only in the response to SKYLARK_INSPECT_GROUP.
	FirstKey *string `json:"firstKey,omitempty"`
	// Free counts the held messages that wait only for a consumer, except those with the key of the oldest.
	Free int64 `json:"free,omitempty"`
	// Full means that the queue waits, because it may hold no more.
	Full bool `json:"full,omitempty"`
	// Ending means that the queue waits until the open and held messages are finished, to go back to order by queue.
	Ending bool `json:"ending,omitempty"`
	// Blocked has the oldest keys, and is only in the response to SKYLARK_INSPECT_GROUP.
	Blocked []BlockedKey `json:"blocked,omitempty"`
}

// BlockedKey is a message group whose message at Offset has failed, or has been with a consumer for OpenMillis.
type BlockedKey struct {
	Key        string            `json:"key"`
	Offset     codec.QueueOffset `json:"offset"`
	Failures   int32             `json:"failures"`
	OpenMillis int64             `json:"openMillis"`
	Waiting    int64             `json:"waiting"`
}

// PassedOver describes the messages of a queue that one member's filter has left out, although another member wanted them.
type PassedOver struct {
	Count int64             `json:"count"`
	First codec.QueueOffset `json:"first"`
	// Estimated means that the broker has not kept their offsets. They begin at First or later.
	Estimated bool `json:"estimated,omitempty"`
}

// The kinds of pending message.
const (
	Timers       = "timers"
	Transactions = "transactions"
)

// MaxPending bounds the response to SKYLARK_LIST_PENDING.
const MaxPending = 1000

// SearchCut is a header field of the response to SKYLARK_LIST_PENDING. It is set if the list may lack messages, because too
// many others wait before them.
const SearchCut = "searchCut"

// PendingHeader is the header of SKYLARK_LIST_PENDING.
type PendingHeader struct {
	Kind  string `ext:"kind,required"`
	Topic string `ext:"topic"` // "" for all
	Limit int32  `ext:"limit,required"`
}

// Pending is a stored message that has not reached its topic yet.
type Pending struct {
	Topic    string `json:"topic"`
	ID       string `json:"id"`
	OffsetID string `json:"offsetId"`
	// Time is when a timer is due, or when a transaction began.
	Time    int64  `json:"time"`
	Group   string `json:"group,omitempty"`
	Checks  int    `json:"checks,omitempty"`
	Reason  string `json:"reason,omitempty"`
	GivenUp bool   `json:"givenUp,omitempty"`
}

// AuditRecord is an element of the response to SKYLARK_GET_AUDIT_LOG.
type AuditRecord struct {
	Time    int64  `json:"time"`
	User    string `json:"user"`
	Remote  string `json:"remote"`
	Request string `json:"request"`
	Target  string `json:"target"`
	Result  string `json:"result"`
	Denied  bool   `json:"denied"`
}

// FieldVerifiedUser, in the response to GET_BROKER_RUNTIME_INFO or its denial, names the user whose signature was correct.
const FieldVerifiedUser = "skylarkVerifiedUser"

// User is Java's body of the requests for users, with two more fields.
type User struct {
	body.UserInfo
	// Attributes set limits. In a change, an empty value removes its key.
	Attributes map[string]string `json:"attributes,omitnull"`
	// ConnectionLimit tells a proxy the limit that holds, which may be the broker's default.
	ConnectionLimit *int64 `json:"connectionLimit,omitnull"`
}

// FieldUserAttributes, in the response to AUTH_LIST_USER, says that the broker does not ignore User.Attributes.
const FieldUserAttributes = "skylarkUserAttributes"
