package contract

import (
	"fmt"
	"maps"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// listener is a member of a broadcasting group. It keeps its own offsets, and must get every message that it wants.
type listener struct {
	// reconnects means that it is stopped during each change.
	reconnects bool
	offsets    map[int32]codec.QueueOffset
	got        map[int]bool
	ledBack    bool
	filtered   bool
	checked    int // how many messages it has read or passed over
	reset      bool
}

// addListeners leaves out the kinds of topic whose records are not messages of the topic's own queues.
func (c *cell) addListeners() {
	for i := 0; i < 2 && c.pulls && c.kind.name != "static" && c.kind.name != "lite" && c.kind.name != "batch"; i++ {
		c.listeners = append(c.listeners,
			&listener{reconnects: i == 1, filtered: i == 1, offsets: map[int32]codec.QueueOffset{}, got: map[int]bool{}})
	}
}

// listen has each listener read to the end. One has a filter, and the other has none.
func (c *cell) listen() {
	for _, l := range c.listeners {
		via, filter := c.sys.client, "*"
		if l.filtered {
			filter = (&message{}).tag()
		}
		if l.reconnects {
			via = client.New(client.Options{CallTimeout: waitLimit, Log: quiet})
			defer via.Close()
		}
		c.greet(via, fmt.Sprint("listener-", l.reconnects), filter, "CONSUME_FROM_FIRST_OFFSET")
		for _, at := range c.pulledQueues() {
			l.read(c, via, at.id, filter)
		}
		for _, m := range c.messages[l.checked:] {
			require.Equal(c.t, filter == "*" || !m.unwanted, l.got[m.id], "whether the listener with %s got %+v", filter, *m)
		}
		l.checked, l.reset, l.ledBack = len(c.messages), false, l.ledBack && c.recreated
	}
}

// swapFilters narrows the filter of one listener, and widens that of the other.
func (c *cell) swapFilters() {
	c.listen()
	for _, l := range c.listeners {
		l.filtered = !l.filtered
	}
}

// rewindListeners resets their group to the offsets that the queues had before a message.
func (c *cell) rewindListeners(to map[place]codec.QueueOffset, first int) {
	if c.listen(); len(c.listeners) > 0 {
		c.resetTo("all-"+c.group, to)
	}
	for _, l := range c.listeners {
		maps.DeleteFunc(l.got, func(id int, _ bool) bool { return id >= first })
		l.checked, l.reset = first, true
	}
}

func (c *cell) greet(via *client.Client, id, filter string, from body.ConsumeFromWhere) {
	require.NoError(c.t, via.Heartbeat(c.t.Context(), c.sys.addr("a"), &body.HeartbeatData{ClientID: id,
		ConsumerDataSet: []*body.ConsumerData{{GroupName: "all-" + c.group, MessageModel: body.Broadcasting,
			ConsumeType: body.ConsumePassively, ConsumeFromWhere: from,
			SubscriptionDataSet: []*body.SubscriptionData{{Topic: c.topic, SubString: filter, ExpressionType: "TAG"}}}}}))
}

// newClient returns a client with connections of its own.
func (c *cell) newClient() *client.Client {
	via := client.New(client.Options{CallTimeout: waitLimit, Log: quiet})
	c.t.Cleanup(func() { require.NoError(c.t, via.Close()) })
	return via
}

// withNewListener calls send between the heartbeat of a listener that starts at the end and its request for that end.
// The listener must get exactly those messages.
func (c *cell) withNewListener(send func()) {
	if len(c.listeners) == 0 {
		send()
		return
	}
	via, first := c.newClient(), len(c.messages)
	c.greet(via, "newcomer", "*", body.FromLastOffset)
	send()
	c.awaitLag() // until all are in their queues
	l := &listener{offsets: map[int32]codec.QueueOffset{}, got: map[int]bool{}}
	for _, at := range c.pulledQueues() {
		end, err := via.MaxOffset(c.t.Context(), c.sys.addr("a"), c.topic, at.id)
		require.NoError(c.t, err)
		l.offsets[at.id] = end
		l.read(c, via, at.id, "*")
	}
	for _, m := range c.messages {
		require.Equal(c.t, m.id >= first, l.got[m.id], "whether the listener that starts at the end got %+v", *m)
	}
}

func (l *listener) read(c *cell, via *client.Client, queueID int32, filter string) {
	for {
		res, err := via.Pull(c.t.Context(), c.sys.addr("a"), client.PullRequest{Group: "all-" + c.group, Topic: c.topic,
			QueueID: queueID, QueueOffset: l.offsets[queueID], Expression: filter})
		if require.NoError(c.t, err); res.Code == codec.RespPullNotFound {
			return
		}
		l.ledBack = l.ledBack || res.Code == codec.RespPullOffsetMoved
		require.True(c.t, !l.ledBack || c.recreated || l.reset, "a listener is moved in queue %d", queueID)
		require.NoError(c.t, client.EachRecord(res.Body, func(rec *codec.Record) error {
			m := c.messageOf(rec.Body)
			require.False(c.t, l.got[m.id] && !l.ledBack, "it comes again: %+v", *m)
			require.True(c.t, filter == "*" || !m.unwanted, "it does not match the filter: %+v", *m)
			require.False(c.t, l.reset && m.id < l.checked, "the reset has gone too far: %+v", *m)
			l.got[m.id] = true
			return nil
		}))
		l.offsets[queueID] = res.NextBeginOffset
	}
}
