package receive

import (
	"encoding/binary"
	"slices"

	"skylark/broker/internal/clients"
	"skylark/broker/pop"
	"skylark/codec"
)

// Java's remoting push consumer acknowledges a failed message that has had its maxReconsumeTimes retries and is four hours
// old. The broker would take that for a success, and make no dead letter. So it shows such a consumer one retry less.
const (
	// riskyAgeMillis leaves an hour for the client's clock.
	riskyAgeMillis = 3 * 60 * 60 * 1000
	// pushPollMillis is the poll time of all its pops.
	pushPollMillis = 15_000
)

// replyFound responds with messages. Before the first old retry, it asks the consumer for its limit.
func (q *poll) replyFound(resp *pop.Response) {
	counts := q.oldRetryCounts(resp)
	if counts == nil {
		q.replyConfirmed(resp)
		return
	}
	kept := *resp
	resp.Body = nil // it is not reused
	reply := func() {
		most := uint32(q.clientRetryLimit() - 1)
		for _, count := range counts {
			binary.BigEndian.PutUint32(count, min(binary.BigEndian.Uint32(count), most))
		}
		q.replyConfirmed(&kept)
	}
	if clients.Reported(q.conn, q.req.Group, q.req.Topic).RetryLimit > 0 || !q.mayBeSDK() ||
		!q.svc.o.Clients.Ask(clients.Question{Conn: q.conn, Group: q.req.Group, Topic: q.req.Topic, Insists: true}, reply) {
		reply()
	}
}

// oldRetryCounts returns the fields with the count of retries in the records that the consumer might discard.
func (q *poll) oldRetryCounts(resp *pop.Response) (counts [][]byte) {
	if q.req.Order || !slices.ContainsFunc(resp.Taken, func(t pop.Taken) bool { return codec.IsRetryTopic(t.Topic) }) ||
		!q.mayBeRemotingPush() {
		return nil
	}
	for rest := resp.Body; len(rest) > 0; {
		rec, err := codec.ParseRecord(rest, false)
		if err != nil {
			break
		}
		if rec.ReconsumeTimes > 0 && resp.PopTime+q.req.Invisible-rec.BornTimestamp > riskyAgeMillis {
			counts = append(counts, rest[reconsumeTimesAt(&rec):])
		}
		rest = rest[rec.TotalSize:]
	}
	return counts
}

// clientRetryLimit is the lowest possible one for an SDK that has not named its own yet.
func (q *poll) clientRetryLimit() int32 {
	if limit := clients.Reported(q.conn, q.req.Group, q.req.Topic).RetryLimit; limit > 0 {
		return limit
	} else if q.mayBeSDK() {
		return 1
	}
	return clients.DefaultRetryLimit
}

func (q *poll) mayBeSDK() bool {
	return clients.SessionOf(q.conn).IsSDK(q.pollsLikePush, q.svc.o.Clock)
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
