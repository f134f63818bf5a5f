// Package ballot holds the header fields with which brokers and controllers elect a master by votes
// (haAckRule=majority). They extend Java's requests and responses. Java and older releases ignore them.
package ballot

import (
	"strconv"
	"strings"

	"skylark/codec"
)

// Fields of requests.
const (
	// TotalReplicas marks a broker that votes, in its heartbeats and its other requests.
	TotalReplicas = "totalReplicas"
	// StartEpoch in ELECT_MASTER is the CurrentEpoch that the broker got when it registered. If it is the
	// master of that epoch, it has restarted and must be elected again.
	StartEpoch = "startEpoch"
	// InDoubt in ALTER_SYNC_STATE_SET says that an earlier request of this set epoch may still be applied. Only a new epoch
	// ends that doubt, so the set is taken even if a member has died. The master counts on that outcome already.
	InDoubt = "inDoubt"
)

// Fields of responses.
const (
	// Supported in GET_METADATA_INFO marks a controller that elects by votes.
	Supported = "electsByVotes"
	// CurrentEpoch in REGISTER_BROKER and ELECT_MASTER is the master epoch of a group that elects by votes.
	CurrentEpoch = "currentEpoch"
	// Vacant in ELECT_MASTER says that CurrentEpoch has no master, so the broker should vote.
	Vacant = "vacant"
	// Voters and NonVoters in GET_REPLICA_INFO and ALTER_SYNC_STATE_SET list the living replicas of each
	// kind.
	Voters, NonVoters = "voters", "nonVoters"
	// NoneHeard stands in their place if the controller has heard no replica yet, as just after its start.
	NoneHeard = "noneHeard"
)

// Vote is part of a heartbeat. Package ha explains the fields.
type Vote struct {
	Epoch     int32 `ext:"voteEpoch"` // 0 = no vote
	LogEpoch  int32 `ext:"voteLogEpoch"`
	End       int64 `ext:"voteEnd"`
	Confirmed int64 `ext:"voteConfirmed"`
	Intact    bool  `ext:"voteIntact"`
	Master    bool  `ext:"voteMaster"`
	Hides     bool  `ext:"voteHides"`
}

// AddTo adds the vote to a heartbeat.
func (v *Vote) AddTo(cmd *codec.Command) {
	cmd.SetInt("voteEpoch", int64(v.Epoch))
	cmd.SetInt("voteLogEpoch", int64(v.LogEpoch))
	cmd.SetInt("voteEnd", v.End)
	cmd.SetInt("voteConfirmed", v.Confirmed)
	cmd.SetBool("voteIntact", v.Intact)
	cmd.SetBool("voteMaster", v.Master)
	cmd.SetBool("voteHides", v.Hides)
}

// ReadVote returns the vote in a heartbeat. It is zero if there is none, or if it is malformed.
func ReadVote(cmd *codec.Command) (v Vote) {
	if codec.DecodeHeader(cmd, &v) != nil || v.End < 0 {
		return Vote{}
	}
	return v
}

// Int returns a field that is a positive number, or else 0.
func Int(cmd *codec.Command, field string) int32 {
	n, err := strconv.ParseInt(cmd.Get(field), 10, 32)
	if err != nil {
		return 0
	}
	return int32(max(n, 0))
}

// SetIDs sets a field to a list of broker ids.
func SetIDs(cmd *codec.Command, field string, ids []int64) {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.FormatInt(id, 10)
	}
	cmd.Set(field, strings.Join(texts, ","))
}

// IDs reads what SetIDs wrote.
func IDs(cmd *codec.Command, field string) (ids []int64) {
	for text := range strings.SplitSeq(cmd.Get(field), ",") {
		if id, err := strconv.ParseInt(text, 10, 64); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
