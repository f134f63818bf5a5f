package receive

import (
	"encoding/binary"
	"slices"

	"skylark/broker/internal/clients"
	"skylark/broker/pop"
	"skylark/codec"
)

// Java's remoting push consumer acknowledges a failed message that has had clientRetries retries and is four hours old. The
// broker would take that for a success, and make no dead letter.
const (
	clientRetries = 16
	// riskyAgeMillis leaves an hour for the client's clock.
	riskyAgeMillis = 3 * 60 * 60 * 1000
)

// hideLastAttempts shows such a consumer one retry less than its limit, so that it gives a failed message back.
func (q *poll) hideLastAttempts(resp *pop.Response) {
	if q.req.Order || !slices.ContainsFunc(resp.Taken, func(t pop.Taken) bool { return codec.IsRetryTopic(t.Topic) }) ||
		!q.mayBeRemotingPush() {
		return
	}
	for rest := resp.Body; len(rest) > 0; {
		rec, err := codec.ParseRecord(rest, false)
		if err != nil {
			return
		}
		if rec.ReconsumeTimes >= clientRetries && resp.PopTime+q.req.Invisible-rec.BornTimestamp > riskyAgeMillis {
			binary.BigEndian.PutUint32(rest[reconsumeTimesAt(&rec):], clientRetries-1)
		}
		rest = rest[rec.TotalSize:]
	}
}

// reconsumeTimesAt is the position of that field in a stored record.
func reconsumeTimesAt(rec *codec.Record) int {
	const withIPv4, moreForIPv6 = 72, 12
	at := withIPv4
	if rec.SysFlag&codec.SysFlagBornHostV6 != 0 {
		at += moreForIPv6
	}
	if rec.SysFlag&codec.SysFlagStoreHostV6 != 0 {
		at += moreForIPv6
	}
	return at
}

// mayBeRemotingPush is false for gRPC consumers, which subscribe to no retry topic.
func (q *poll) mayBeRemotingPush() bool {
	members := q.svc.o.Consumers.Get(q.req.Group)
	return clients.SessionOf(q.conn) != nil &&
		(members == nil || members.Has(q.conn) || members.Subscriptions()[codec.RetryTopic(q.req.Group)] != nil)
}
