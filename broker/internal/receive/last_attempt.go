package receive

import (
	"encoding/binary"
	"math"
	"slices"

	"skylark/broker/internal/clients"
	"skylark/broker/pop"
	"skylark/codec"
)

// Java's remoting push consumer acknowledges a message that has had more than its maxReconsumeTimes retries, and one that
// fails after as many when it is four hours old. The broker would take that for a success, and make no dead letter. So it
// shows such a consumer a lower count.
const (
	// riskyAgeMillis leaves an hour for the client's clock.
	riskyAgeMillis = 3 * 60 * 60 * 1000
	// pushPollMillis is the poll time of all its pops.
	pushPollMillis = 15_000
)

// replyFound responds with messages. Before the first retry, it asks the consumer for its limit.
func (q *poll) replyFound(resp *pop.Response) {
	if q.req.Order || !slices.ContainsFunc(resp.Taken, func(t pop.Taken) bool { return codec.IsRetryTopic(t.Topic) }) ||
		!q.mayBeRemotingPush() {
		q.replyConfirmed(resp)
		return
	}
	kept := *resp
	resp.Body = nil // it is not reused
	reply := func() {
		q.hideLastAttempts(&kept)
		q.replyConfirmed(&kept)
	}
	if !q.mayBeSDK() || clients.Reported(q.conn, q.req.Group, q.req.Topic).RetryLimit != nil ||
		!q.svc.o.Clients.Ask(clients.Question{Conn: q.conn, Group: q.req.Group, Topic: q.req.Topic, Insists: true}, reply) {
		reply()
	}
}

func (q *poll) hideLastAttempts(resp *pop.Response) {
	young, old := q.mostShownRetries()
	for rest := resp.Body; len(rest) > 0; {
		rec, err := codec.ParseRecord(rest, false)
		if err != nil {
			return
		}
		most := young
		if resp.PopTime+q.req.Invisible-rec.BornTimestamp > riskyAgeMillis {
			most = old
		}
		binary.BigEndian.PutUint32(rest[reconsumeTimesAt(&rec):], uint32(min(rec.ReconsumeTimes, most)))
		rest = rest[rec.TotalSize:]
	}
}

// mostShownRetries assumes the lowest limit for an SDK that has not named its own yet.
func (q *poll) mostShownRetries() (young, old int32) {
	switch limit := clients.Reported(q.conn, q.req.Group, q.req.Topic).RetryLimit; {
	case !q.mayBeSDK(): // it may be one behind RocketMQ's proxy
		return math.MaxInt32, clients.DefaultRetryLimit - 1
	case limit == nil:
		return 0, 0
	default:
		return *limit, max(*limit-1, 0)
	}
}

func (q *poll) mayBeSDK() bool {
	return q.pollsLikePush && clients.SessionOf(q.conn).IsSDK(true, q.svc.o.Clock)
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
