package contract

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
)

// sendBack returns a record for a retry, or with dead for the dead letters.
func (c *cell) sendBack(broker string, rec *codec.Record, dead bool) {
	h := &codec.ConsumerSendMsgBackRequestHeader{Offset: rec.PhyOffset, Group: c.group, DelayLevel: 1}
	if dead {
		h.DelayLevel = -1
	}
	req := protocol.NewRequest(codec.ReqConsumerSendMsgBack, h)
	req.SetInt("skylarkQueueOffset", int64(rec.QueueOffset))
	_, err := c.sys.client.Do(c.t.Context(), c.sys.addr(broker), req)
	require.NoError(c.t, err)
}

// puller is a push consumer of a remoting client. It keeps the order itself, and commits the first offset that is open.
type puller struct {
	*cell
	queues map[place]*pulledQueue
}

type pulledQueue struct {
	next     codec.QueueOffset
	open     []codec.QueueOffset
	finished map[codec.QueueOffset]bool // behind the committed offset
	failures map[codec.QueueOffset]int  // in an ordered queue
}

func newPuller(c *cell) consumer { return &puller{c, map[place]*pulledQueue{}} }

func (p *puller) connect() {
	if p.registered {
		p.join(p.sys.client, "member", p.filter, 1)
	}
}

func (p *puller) send(list []*message) { p.sendRemoting(list) }

func (p *puller) receive(broker, _ string, most int) (got []delivery) {
	places := slices.DeleteFunc(p.pulledQueues(), func(at place) bool { return at.broker != broker })
	if t, err := p.sys.client.TopicConfig(p.t.Context(), p.sys.addr(broker), codec.RetryTopic(p.group)); err == nil {
		for id := range t.ReadQueueNums {
			places = append(places, place{broker, t.TopicName, id})
		}
	}
	p.rand.Shuffle(len(places), func(i, j int) { places[i], places[j] = places[j], places[i] })
	for i, at := range places {
		if got = p.pull(at, most, i == len(places)-1); len(got) > 0 {
			break
		}
	}
	return got
}

func (p *puller) pull(at place, most int, wait bool) (got []delivery) {
	q := p.queues[at]
	if q == nil {
		q = &pulledQueue{finished: map[codec.QueueOffset]bool{}, failures: map[codec.QueueOffset]int{}}
		if p.queues[at] = q; p.hasPopped {
			q.next, _ = p.sys.client.ConsumerOffset(p.t.Context(), p.sys.addr(at.broker), p.group, at.topic, at.id) // or 0
			q.next = max(q.next, 0)
		} else if p.startsAtEnd {
			q.next = p.offsetOrEnd(at)
		}
	}
	if p.kind.ordered && len(q.open) > 0 {
		return nil
	}
	req := client.PullRequest{Group: p.group, Topic: at.topic, QueueID: at.id, QueueOffset: q.next, MaxMsgNums: int32(most),
		Expression: p.filter}
	if wait {
		req.Suspend = pollTime
	}
	res, err := p.request(p.sys.addr(at.broker), req)
	if client.IsResponse(err, codec.RespTopicNotExist) && codec.IsLMQ(at.topic) {
		return nil
	}
	require.NoError(p.t, err)
	if res.Code == codec.RespPullOffsetMoved {
		require.True(p.t, p.mayBeMoved, "%v is moved from %d to %d", at, q.next, res.NextBeginOffset)
		q.next = res.NextBeginOffset
		clear(q.finished)
		clear(q.failures)
	}
	add := func(rec codec.Record, offset codec.QueueOffset) {
		if q.next = offset + 1; !q.finished[offset] {
			q.open = append(q.open, offset)
			got = append(got, p.delivery(at, &rec, offset))
		}
	}
	require.NoError(p.t, client.EachRecord(res.Body, func(rec *codec.Record) error {
		if !rec.IsInnerBatch() {
			add(*rec, rec.OffsetIn(at.topic))
			return nil
		}
		return codec.EachBatchEntry(rec.Body, func(i int, e codec.BatchEntry) error {
			entry := *rec
			entry.Body, entry.QueueOffset = e.Body, rec.QueueOffset+codec.QueueOffset(i)
			add(entry, entry.QueueOffset)
			return nil
		})
	}))
	if res.Code == codec.RespSuccess || res.Code == codec.RespPullRetryImmediately {
		q.next = max(q.next, res.NextBeginOffset)
	}
	p.commit(at)
	return got
}

func (p *puller) offsetOrEnd(at place) codec.QueueOffset {
	offset, err := p.sys.client.ConsumerOffset(p.t.Context(), p.sys.addr(at.broker), p.group, at.topic, at.id)
	if client.IsResponse(err, codec.RespQueryNotFound) {
		offset, err = p.sys.client.MaxOffset(p.t.Context(), p.sys.addr(at.broker), at.topic, at.id)
	}
	require.NoError(p.t, err)
	return offset
}

// request leaves a registered filter out of the pull, as Java's push consumer does.
func (p *puller) request(addr string, r client.PullRequest) (*client.PullResult, error) {
	if !p.registered || r.Topic != p.topic {
		return p.sys.client.Pull(p.t.Context(), addr, r)
	}
	req := protocol.NewPull(codec.PullMessageHeader{
		ConsumerGroup: []byte(r.Group), Topic: []byte(r.Topic), QueueID: r.QueueID, QueueOffset: r.QueueOffset,
		MaxMsgNums: r.MaxMsgNums, SuspendTimeoutMillis: r.Suspend.Milliseconds(), SubVersion: 1})
	req.SetInt("sysFlag", int64(codec.PullFlagSuspend))
	req.Fields = slices.DeleteFunc(req.Fields, func(f codec.Field) bool { return string(f.Key) == "subscription" })
	resp, err := p.sys.client.Call(p.t.Context(), addr, req)
	require.NoError(p.t, err)
	return client.ParsePull(resp)
}

func (p *puller) commit(at place) {
	q := p.queues[at]
	offset := q.next
	if len(q.open) > 0 {
		offset = min(offset, slices.Min(q.open))
	}
	require.NoError(p.t, p.sys.client.CommitOffset(p.t.Context(), p.sys.addr(at.broker), p.group, at.topic, at.id, offset))
}

func (p *puller) delivery(at place, rec *codec.Record, offset codec.QueueOffset) delivery {
	q := p.queues[at]
	settle := func(finished bool) {
		q.open = slices.DeleteFunc(q.open, func(o codec.QueueOffset) bool { return o == offset })
		if q.finished[offset] = finished; !finished {
			q.next = min(q.next, offset)
		}
		p.commit(at)
	}
	return delivery{body: rec.Body, queue: fmt.Sprint(at), attempt: 1 + int(rec.ReconsumeTimes) + q.failures[offset],
		ack: func() { settle(true) }, skip: func() { settle(false) },
		fail: func() bool {
			if p.kind.ordered {
				q.failures[offset]++
			}
			returned := !p.kind.ordered || q.failures[offset] > maxRetries
			if returned {
				p.sendBack(at.broker, rec, p.kind.ordered)
			}
			settle(returned)
			return !returned
		}}
}

// popper pops over remoting. For an ordered group it makes the dead letters itself, as Java's proxy does.
type popper struct{ *cell }

func newPopper(c *cell) consumer { return popper{c} }

func (p popper) send(list []*message) { p.sendRemoting(list) }

func (p popper) connect() {
	if p.kind.name == "lite" {
		p.do("a", codec.ReqLiteSubscriptionCtl, struct{}{}, &body.LiteSubscriptionCtlRequestBody{
			SubscriptionSet: []*body.LiteSubscription{{Action: body.LiteCompleteAdd, ClientID: "client", Group: p.group,
				Topic: p.topic, LiteTopicSet: liteTopics()}}})
	}
}

func liteTopics() (names []string) {
	for key := range keys {
		names = append(names, keyName(key))
	}
	return names
}

func (p popper) receive(broker, attemptID string, most int) (got []delivery) {
	req := protocol.NewRequest(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: p.group, Topic: p.topic,
		QueueID: -1, MaxMsgNums: int32(most), InvisibleTime: invisibleTime.Milliseconds(), PollTime: pollTime.Milliseconds(),
		BornTime: time.Now().Add(waitLimit).UnixMilli(), Order: p.kind.ordered, AttemptID: attemptID, Exp: p.filter,
		ExpType: "TAG"})
	if p.startsAtEnd {
		req.SetInt("initMode", codec.ConsumeInitModeMax)
	}
	if p.kind.name == "lite" {
		req = protocol.NewRequest(codec.ReqPopLiteMessage, &codec.PopLiteMessageRequestHeader{ClientID: "client",
			ConsumerGroup: p.group, Topic: p.topic, MaxMsgNum: int32(most), InvisibleTime: invisibleTime.Milliseconds(),
			PollTime: pollTime.Milliseconds(), AttemptID: attemptID})
	}
	resp, err := p.sys.client.Call(p.t.Context(), p.sys.addr(broker), req)
	require.NoError(p.t, err)
	require.Contains(p.t, []int{codec.RespSuccess, codec.RespPollingTimeout}, resp.Code, resp.Remark)
	require.NoError(p.t, client.EachRecord(resp.Body, func(rec *codec.Record) error {
		got = append(got, p.delivery(broker, resp, *rec, len(got)))
		return nil
	}))
	return got
}

// info looks a number up in a field of the form "0 key value;0 key value".
func info(resp *codec.Command, field, key string) int64 {
	_, rest, _ := strings.Cut(";"+resp.Get(field), ";0 "+key+" ")
	value, _, _ := strings.Cut(rest, ";")
	n, _ := strconv.ParseInt(value, 10, 64)
	return n
}

func (p popper) delivery(broker string, resp *codec.Command, rec codec.Record, index int) delivery {
	number := func(field string) int64 { n, _ := strconv.ParseInt(resp.Get(field), 10, 64); return n }
	r := pop.Receipt{StartOffset: codec.QueueOffset(info(resp, "startOffsetInfo", fmt.Sprint(rec.QueueID))),
		PopTime: number("popTime"), Invisible: number("invisibleTime"), ReviveQID: int32(number("reviveQid")), Broker: broker,
		QueueID: rec.QueueID, Offset: rec.QueueOffset}
	failures := int(rec.ReconsumeTimes) + int(info(resp, "orderCountInfo", fmt.Sprintf("qo%d%%%d", r.QueueID, r.Offset)))
	if text, ok := rec.Property(codec.PropPopCK); ok {
		var err error
		r, err = pop.ParseReceipt(string(text))
		require.NoError(p.t, err)
	}
	lite, _ := rec.Property(codec.PropLiteTopic)
	if lite != nil {
		r.QueueID, r.Offset = 0, rec.OffsetIn(codec.LiteQueue(p.topic, string(lite)))
		failures, _ = strconv.Atoi(strings.Split(resp.Get("orderCountInfo"), ";")[index])
	}
	topic := pop.RealTopic(p.topic, p.group, strconv.Itoa(r.Flag))
	settle := func(code int, header any) {
		p.sometimesAgain(func() error {
			_, err := p.sys.client.Do(p.t.Context(), p.sys.addr(broker), protocol.NewRequest(code, header))
			return err
		})
	}
	ack := func() {
		settle(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: p.group, Topic: topic, QueueID: r.QueueID,
			ExtraInfo: r.String(), Offset: r.Offset, LiteTopic: string(lite)})
	}
	release := func(after time.Duration) {
		settle(codec.ReqChangeMessageInvisibleTime, &codec.ChangeInvisibleTimeRequestHeader{ConsumerGroup: p.group, Topic: topic,
			QueueID: r.QueueID, ExtraInfo: r.String(), Offset: r.Offset, LiteTopic: string(lite),
			InvisibleTime: after.Milliseconds()})
	}
	d := delivery{body: rec.Body, queue: fmt.Sprint(r.QueueID, string(lite)), attempt: failures + 1, ack: ack,
		skip: func() { release(0) }, fail: func() bool { release(p.retryDelay()); return true }}
	if p.kind.ordered && failures >= maxRetries {
		d.fail = func() bool { p.sendBack(broker, &rec, true); ack(); return false }
	}
	return d
}
