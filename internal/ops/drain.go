package ops

import (
	"context"
	"errors"
	"slices"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const (
	// routeTime is how long clients go on with a route they have (pollNameServerInterval, 30 s), with some more.
	routeTime = 33 * time.Second
	// quietTime is how long nothing may have come before the master counts as drained.
	quietTime = 3 * time.Second
	// drainTime is how long --drain waits for that after routeTime.
	drainTime = time.Minute
	// lookInterval is the pause between two looks at the master.
	lookInterval = 500 * time.Millisecond
	// maxTopicsNamed bounds the topics in an error.
	maxTopicsNamed = 10
)

// ErrOnlyHere refuses to drain a broker that alone has topics.
var ErrOnlyHere = errors.New("admin: no other broker name takes messages of some topics")

// drain leads producers away from a master, by its write permission in the routes, and waits until nothing comes any more
// and its slaves have everything. The master goes on to take what is sent, so that no send fails.
func (o *Handover) drain(ctx context.Context, addr string) error {
	alone, err := o.onlyHere(ctx)
	switch {
	case err != nil:
		return err
	case len(alone) > 0 && !o.Force:
		return errorf("%w: %s. Create them on another broker, or pass --force", ErrOnlyHere, someOf(alone))
	}
	if err := o.writePerm(ctx, codec.ReqWipeWritePermOfBroker); err != nil {
		return err
	}
	o.Say("producers will move to other brokers within 30 s")
	began := time.Now()
	last, since := int64(-1), began
	for {
		end, behind, err := o.progress(ctx, addr)
		if err != nil {
			return err
		}
		if end != last {
			last, since = end, time.Now()
		}
		quiet := time.Since(since) >= quietTime
		switch waited := time.Since(began); {
		case waited >= routeTime && quiet && behind == noSlave:
			o.Say("no more messages arrive, but NO SLAVE IS CONNECTED. The broker at %s may have the only copy of its "+
				"messages, so consumers cannot read them while it is stopped. To bring producers back, pass --undo.", addr)
			return nil
		case waited >= routeTime && quiet && behind == 0:
			o.Say("no more messages arrive, and the slaves have caught up: stop the broker at %s now. Producers return "+
				"when it starts again. To bring them back without a restart, pass --undo.", addr)
			return nil
		case waited >= routeTime+drainTime && behind > 0:
			return errorf("admin: a slave of %s still lacks %d bytes; pass --undo to cancel the drain", addr, behind)
		case waited >= routeTime+drainTime:
			return errorf("admin: %s still gets messages, which may be its own delayed messages and retries; "+
				"pass --undo to cancel the drain", addr)
		}
		if !Wait(ctx, lookInterval) {
			return ctx.Err()
		}
	}
}

// undo gives the write permission back.
func (o *Handover) undo(ctx context.Context) error {
	if err := o.writePerm(ctx, codec.ReqAddWritePermOfBroker); err != nil {
		return err
	}
	o.Say("producers come back to %s within 30 s", o.Broker)
	return nil
}

// writePerm changes the write permission at all name servers.
func (o *Handover) writePerm(ctx context.Context, code int) error {
	for _, addr := range o.Namesrv {
		req := Request(code, &codec.BrokerNameRequestHeader{BrokerName: o.Broker})
		if _, err := o.Client.Do(ctx, addr, req); err != nil {
			return errorf("admin: name server %s: %w", addr, err)
		}
	}
	return nil
}

const noSlave = -1

// progress is the end of the master's log and how many bytes its last slave lacks, or noSlave.
func (o *Handover) progress(ctx context.Context, addr string) (end, behind int64, err error) {
	answer, err := o.Client.Do(ctx, addr, codec.NewRequest(codec.ReqGetBrokerHAStatus))
	if err != nil {
		return 0, 0, errorf("admin: %s: %w", addr, err)
	}
	var info body.HARuntimeInfo
	if err := body.Decode(answer.Body, &info); err != nil {
		return 0, 0, errorf("admin: %s: %w", addr, err)
	}
	if !info.Master { // a slave lists no slaves
		return 0, 0, errorf("admin: %s is no longer the master of %s; repeat the command, or pass --undo to cancel the drain",
			addr, o.Broker)
	}
	behind = noSlave
	for _, c := range info.HAConnectionInfo {
		behind = max(behind, c.Diff, 0)
	}
	return int64(info.MasterCommitLogMaxOffset), behind, nil
}

// onlyHere are the topics with write permission that no other broker name takes messages of.
func (o *Handover) onlyHere(ctx context.Context) (topics []string, err error) {
	ns := client.NewNameServers(o.Client, o.Namesrv)
	list, err := Decode[body.TopicList](ns.Do(ctx, codec.NewRequest(codec.ReqGetAllTopicListFromNameserver)))
	if err != nil {
		return nil, errorf("admin: topics: %w", err)
	}
	for _, topic := range list.TopicList {
		if topic == o.Broker || codec.IsSystemTopic(topic) || codec.IsRetryTopic(topic) || codec.IsDLQTopic(topic) {
			continue
		}
		route, err := ns.Route(ctx, topic)
		if client.IsResponse(err, codec.RespTopicNotExist) {
			continue
		}
		if err != nil {
			return nil, errorf("admin: route of %s: %w", topic, err)
		}
		queues := client.WriteQueues(route)
		here := func(q client.Queue) bool { return q.BrokerName == o.Broker }
		if slices.ContainsFunc(queues, here) && !slices.ContainsFunc(queues, func(q client.Queue) bool { return !here(q) }) {
			topics = append(topics, topic)
		}
	}
	return topics, nil
}
