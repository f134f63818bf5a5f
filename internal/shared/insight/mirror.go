package insight

import (
	"fmt"
	"path"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/shared/referral"
	"skylark/internal/wording"
)

// MirrorSpec says what a broker group copies. See docs/manual/mirror.md.
type MirrorSpec struct {
	// From are the source's name servers, and Broker is the broker name there.
	From   []string `json:"from"`
	Broker string   `json:"broker"`
	// Topics are names in which * stands for any text. None means all.
	Topics []string `json:"topics,omitempty"`
	// Groups, if any, makes the mirror use only the requests of a consumer, and names the groups that follow.
	Groups []string `json:"groups,omitempty"`
	// PullGroup is the group that the mirror pulls as. It commits no offsets.
	PullGroup string `json:"pullGroup,omitempty"`
	// Rate limits the messages a second, unless it is 0.
	Rate int64 `json:"rate,omitempty"`
	// PopHoldMillis delays consumer offsets if the source does not show which popped messages are open.
	PopHoldMillis int64 `json:"popHoldMillis,omitempty"`
	// AcceptDiverged continues behind other messages at the target, if all groups at the source have passed their offsets.
	AcceptDiverged bool `json:"acceptDiverged,omitempty"`
	// RouteToSource sends the clients of this broker name to the source until the promotion; see package referral.
	RouteToSource bool `json:"routeToSource,omitempty"`
}

// Matches reports whether a name fits one of the patterns, or there is none.
func Matches(patterns []string, name string) bool {
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(p string) bool {
		ok, _ := path.Match(p, name) // brokers allow only the star
		return ok
	})
}

// MirrorLogin is how a mirror connects. No response contains it.
type MirrorLogin struct {
	AccessKey string `json:"accessKey,omitempty"`
	SecretKey string `json:"secretKey,omitempty"`
	TLS       bool   `json:"tls,omitempty"`
	// CA, Cert and Key are PEM. Without CA the system's authorities count.
	CA         string `json:"ca,omitempty"`
	Cert       string `json:"cert,omitempty"`
	Key        string `json:"key,omitempty"`
	ServerName string `json:"serverName,omitempty"`
	Insecure   bool   `json:"insecure,omitempty"`
}

// MirrorAction is what a MirrorChange does. Each can be repeated.
type MirrorAction string

// The actions. The first two change nothing.
const (
	ExploreSource MirrorAction = "explore" // lists the source's broker names; Spec.Broker is ignored
	CheckMirror   MirrorAction = "check"   // makes all checks of CreateMirror
	CreateMirror  MirrorAction = "create"
	PauseMirror   MirrorAction = "pause"
	ResumeMirror  MirrorAction = "resume"  // also takes a new Login and Rate
	PromoteMirror MirrorAction = "promote" // begins a promotion; the topics' states show its end
	ForceMirror   MirrorAction = "force"   // the same for a dead source
	DeleteMirror  MirrorAction = "delete"  // topics that were not promoted keep their permission R

	CheckUsers MirrorAction = "check-users" // makes the checks of CopyUsers
	CopyUsers  MirrorAction = "copy-users"  // from the source in Spec, once

	// A mirror sends these to its source.
	CheckFence  MirrorAction = "check-fence" // tries the right, and the way to ForwardTo
	LiftFence   MirrorAction = "unfence"
	FenceSource MirrorAction = "fence" // closes all topics; Spec.Broker is the sender's name
)

// MirrorChange is the body of SKYLARK_CHANGE_MIRROR.
type MirrorChange struct {
	Action MirrorAction `json:"action"`
	Name   string       `json:"name"`
	Spec   *MirrorSpec  `json:"spec,omitempty"`
	Login  *MirrorLogin `json:"login,omitempty"`
	Rate   *int64       `json:"rate,omitempty"`
	// Peers are the instances of the target's masters. A new mirror must get its topics from none of them.
	Peers []string `json:"peers,omitempty"`
	// AckWaitMillis bounds the time for which a switch of routes waits for ordered pops. 0 means 30 s.
	AckWaitMillis int64 `json:"ackWaitMillis,omitempty"`
	// ForwardTo is where FenceSource has requests passed on. With "", they are held.
	ForwardTo string `json:"forwardTo,omitempty"`
	// Covered are the source's broker names that some master mirrors, or that are left out on purpose. None means all.
	Covered []string `json:"covered,omitempty"`
	// CompleteUntil, for ForceMirror, is the least Mirror.CompleteUntil of all masters. Messages that a retiring source broker
	// has passed on after that may have reached none of them, so they are delivered from the first copy too.
	CompleteUntil *int64 `json:"completeUntil,omitempty"`
	// Topics are the patterns to promote. None means all, after which no new topics are picked up.
	Topics []string `json:"topics,omitempty"`
}

// MirrorReport is the response to SKYLARK_CHANGE_MIRROR.
type MirrorReport struct {
	// AllBrokers are the source's broker names, and Brokers those that have matching topics now.
	AllBrokers []string `json:"allBrokers,omitempty"`
	Brokers    []string `json:"brokers,omitempty"`
	Topics     []string `json:"topics,omitempty"`
	Warnings   []string `json:"warnings,omitempty"`
	// Phrases has the ids of the warnings.
	Phrases wording.Table `json:"-"`
}

// MirrorHeader is the header of SKYLARK_LIST_MIRRORS.
type MirrorHeader struct {
	Name string `ext:"name"` // "" for all
	// Queues asks for every queue. Otherwise only those with a problem are listed.
	Queues bool `ext:"queues"`
	// Clients asks for Mirror.Stragglers.
	Clients bool `ext:"clients"`
}

// MirrorList is the response to SKYLARK_LIST_MIRRORS. Only a master knows lag and problems.
type MirrorList struct {
	// Instance identifies the broker's process.
	Instance string   `json:"instance"`
	Mirrors  []Mirror `json:"mirrors"`
	// Phrases has the ids of the problems and warnings.
	Phrases wording.Table `json:"-"`

	// The rest is only for a request with FromMirror.

	// Closed and Passed, which is by delay level, describe the broker's retirement.
	Closed bool                    `json:"closed,omitempty"`
	Passed map[int32][]OffsetRange `json:"passed,omitempty"`
	// Millis is the time on the broker's clock.
	Millis int64 `json:"millis,omitempty"`
	// Forwards says that the broker serves FenceSource, and ForwardsTo is the order in force.
	Forwards   bool    `json:"forwards,omitempty"`
	ForwardsTo *string `json:"forwardsTo,omitempty"`
	// Void has the log offsets before which the broker delivers no waiting message of a topic.
	Void map[string]codec.PhyOffset `json:"void,omitempty"`
	// Deleted has, for each topic that was created again, the end of the log at its last deletion. It is nil if the
	// broker does not tell.
	Deleted map[string]codec.PhyOffset `json:"deleted,omitzero"`
	// Shown is a log offset that no later deletion lies before.
	Shown codec.PhyOffset `json:"shown,omitempty"`
	// Purged has the store times, in ms, before which the messages of a topic were purged.
	Purged map[string]int64 `json:"purged,omitempty"`
	// Stored has, for each topic with messages in removed queues, the number of queues up to the last of those.
	Stored map[string]int32 `json:"stored,omitempty"`
	// Owed is by topic and group. It has the store times, in ms, at which groups without offsets begin in place of the end.
	Owed map[string]map[string]int64 `json:"owed,omitempty"`
	// Unbegun has, by lite topic, the groups that subscribe to it and have no offset in it.
	Unbegun map[string][]string `json:"unbegun,omitempty"`
}

// These begin the names in Mirror.Omitted that stand for no missing message.
const OmittedUser, OmittedPurge = "user ", "purge of "

// OffsetRange is the offsets in [From, To).
type OffsetRange struct {
	From codec.QueueOffset `json:"from"`
	To   codec.QueueOffset `json:"to"`
}

// FromMirror is a header field of all requests that a mirror makes of its source's brokers.
const FromMirror = "skylarkMirror"

// ProveRole is a header field of a mirror's GET_MAX_OFFSET. An elected master answers only after its replicas have confirmed
// a new record. RocketMQ and earlier releases ignore it.
const ProveRole = "skylarkProveRole"

// PassingMark is the producer group of the recalls with which a retiring broker cancels the timers that it has passed on.
const PassingMark = "SKYLARK_PASSED_ON"

// Mirror is the state of a mirror at one broker.
type Mirror struct {
	Name   string     `json:"name"`
	Spec   MirrorSpec `json:"spec"`
	Paused bool       `json:"paused,omitempty"`
	// Closed means that all topics were told to be promoted.
	Closed bool `json:"closed,omitempty"`
	// Ended means that the source is no longer asked, since all topics are Detached.
	Ended bool `json:"ended,omitempty"`
	// Connected means that the last look at the source has succeeded. If not, Problem says why, unless there was none yet.
	Connected bool     `json:"connected"`
	Problem   string   `json:"problem,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
	// Lag and LagMillis include the waiting messages that are not copied yet. LagMillis grows while the source is silent.
	Lag       int64 `json:"lag"`
	LagMillis int64 `json:"lagMillis"`
	// OffsetsFollow means that consumer offsets have been copied since this master began.
	OffsetsFollow bool `json:"offsetsFollow"`
	// HidesPops means that they follow Spec.PopHoldMillis late.
	HidesPops bool `json:"hidesPops,omitempty"`
	// HoldsOffsets means that none is as old as Spec.PopHoldMillis yet.
	HoldsOffsets bool `json:"holdsOffsets,omitempty"`
	// Omitted names the source's topics, groups, brokers, users and purges that should be copied and are not.
	Omitted []string `json:"omitted,omitempty"`
	// CompleteUntil is a time, in ms, before which everything is copied.
	CompleteUntil int64 `json:"completeUntil,omitempty"`
	// Retired means that the source's broker takes no sends, and that all of it is copied.
	Retired bool `json:"retired,omitempty"`
	// Unproven takes the place of SourceIdle if the source may hide waiting messages or removed queues.
	Unproven bool `json:"unproven,omitempty"`
	// Unsearchable counts the topics whose search for removed queues cannot go on. Warnings say why.
	Unsearchable int `json:"unsearchable,omitempty"`
	// Copied counts messages since this master began.
	Copied int64 `json:"copied"`
	// Waiting counts delayed messages and open transactions at the source, once all topics are promoted.
	Waiting int64 `json:"waiting"`
	// SourceIdle means that the source may be switched off, apart from what Warnings name.
	SourceIdle bool          `json:"sourceIdle"`
	Topics     []MirrorTopic `json:"topics"`
	// SourceBrokers are all broker names of the source.
	SourceBrokers []string `json:"sourceBrokers,omitempty"`
	// Upstream are the instances that the messages come from, over any number of mirrors.
	Upstream []string `json:"upstream,omitempty"`

	// The rest is only for Spec.RouteToSource.

	Referral  *referral.Referral `json:"referral,omitempty"`
	Transport referral.Transport `json:"transport,omitzero"`
	// Stragglers are connected to the source, and have not asked for a route here. StragglersUnknown says why there may be
	// more.
	Stragglers        []SourceClient `json:"stragglers,omitempty"`
	StragglersUnknown string         `json:"stragglersUnknown,omitempty"`
}

// SourceClient is a producer or a consumer at a mirror's source.
type SourceClient struct {
	Kind     string `json:"kind"`
	Group    string `json:"group"`
	ClientID string `json:"clientId"`
	Address  string `json:"address"`
}

// HoldReason says why a mirror with HoldsOffsets is not promoted.
func (m *Mirror) HoldReason() string {
	return fmt.Sprintf("no consumer offset is as old as --pop-hold (%v) yet, so the groups would start over; wait that long, "+
		"or create the mirror again with a shorter one", time.Duration(m.Spec.PopHoldMillis)*time.Millisecond)
}

// MirrorState is the state of a mirrored topic.
type MirrorState string

// The states. A topic goes from Mirrored through Promoting and Opening to Promoted, or through Releasing to Detached.
const (
	Mirrored  MirrorState = "mirrored"
	Promoting MirrorState = "promoting"
	Opening   MirrorState = "opening"
	Promoted  MirrorState = "promoted" // takes sends, and late messages of the source
	Releasing MirrorState = "releasing"
	Detached  MirrorState = "detached" // takes sends, and nothing of the source
	// Following is the state of retry and dead letter topics, which are never read-only.
	Following MirrorState = "following"
	// Held is the state of the source's topics of waiting messages.
	Held MirrorState = "held"
)

// MirrorTopic is one topic of a Mirror.
type MirrorTopic struct {
	Name      string        `json:"name"`
	State     MirrorState   `json:"state"`
	Lag       int64         `json:"lag,omitempty"`
	LagMillis int64         `json:"lagMillis,omitempty"`
	Queues    []MirrorQueue `json:"queues,omitempty"`
}

// MirrorQueue says how far a queue has come, in the source's offsets.
type MirrorQueue struct {
	ID   int32             `json:"id"`
	Next codec.QueueOffset `json:"next"`
	// SourceEnd is the last end that this master has heard of, or -1.
	SourceEnd codec.QueueOffset `json:"sourceEnd"`
	// LastTime is the store time of the last copy, or 0.
	LastTime int64 `json:"lastTime,omitempty"`
	// Stopped means that source and copy disagree. Other problems pass by themselves once their cause is gone.
	Stopped bool   `json:"stopped,omitempty"`
	Problem string `json:"problem,omitempty"`
}

// RoleKey is an entry of a broker's runtime info in controller mode. Its value changes with each restart and each role.
const RoleKey = "roleInstance"
