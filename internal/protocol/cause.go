package protocol

import (
	"fmt"
	"slices"
	"strings"

	"skylark/codec"
)

// Cause tells a program why a request was refused, where RocketMQ's response code does not. It is "" if there is none.
type Cause string

// CauseField is the field of a response that has its Cause. RocketMQ's clients ignore it.
const CauseField = "skylarkCause"

// The causes. Servers of different releases exchange these values.
const (
	// Expired: the message of a send-back has left the log, and no archive can have it. No repetition helps.
	Expired Cause = "expired"
	// Unreadable: the message of a send-back could not be read for another reason.
	Unreadable Cause = "unreadable"
	// InvalidTransaction: a commit or rollback does not name an open transaction.
	InvalidTransaction Cause = "invalidTransaction"
	// LacksRange: a replica is sure to have no copy of a range of the log.
	LacksRange Cause = "lacksRange"
	// OtherBroker: the request is for a broker of another name, which had this address before.
	OtherBroker Cause = "otherBroker"
)

// UneditedField in a response to AUTH_GET_USER says that the broker lacks the user, or the policies of a normal, enabled
// user, only because it has never been given them.
const UneditedField = "skylarkUnedited"

// UsersVersionField in a response to AUTH_GET_USER has the version of the replica group's users. It grows with each change.
const UsersVersionField = "skylarkUsersVersion"

// HiddenTooField in a super user's VIEW_MESSAGE_BY_ID asks for the record even if it is purged or past its retention.
const HiddenTooField = "skylarkHiddenToo"

// SendBackRemark is RocketMQ's remark for a send-back whose message it does not find.
const SendBackRemark = "look message by offset failed, %d"

// CauseOf returns the cause of a refusal.
func CauseOf(resp *codec.Command) Cause {
	if cause := resp.Get(CauseField); cause != "" {
		return Cause(cause)
	}
	return causeOfLegacyRemark(resp)
}

// legacyTransactionRemarks are the objections to a transaction id of RocketMQ, and of Skylark up to 0.3.0.
var legacyTransactionRemarks = []string{"the transaction is not open", "Find prepared transaction message failed",
	"The producer group wrong", "The transaction state table offset wrong", "The commit log offset wrong"}

// causeOfLegacyRemark is the fallback for RocketMQ and for Skylark up to 0.3.0, which send only text.
func causeOfLegacyRemark(resp *codec.Command) Cause {
	if resp.Code == codec.RespSystemError &&
		slices.ContainsFunc(legacyTransactionRemarks, func(text string) bool { return strings.Contains(resp.Remark, text) }) {
		return InvalidTransaction
	}
	// 0.2.0 and 0.3.0 also refuse a read of their log with this code when they cannot tell. 0.1.0 lacks the request.
	if resp.Code == codec.RespQueryNotFound && (strings.HasPrefix(resp.Remark, "broker: the log has nothing at ") ||
		strings.HasPrefix(resp.Remark, "broker: the range has the epochs ")) {
		return LacksRange
	}
	var at codec.PhyOffset
	if _, err := fmt.Sscanf(resp.Remark, SendBackRemark, &at); err == nil && resp.Remark == fmt.Sprintf(SendBackRemark, at) {
		return Expired
	}
	return ""
}
