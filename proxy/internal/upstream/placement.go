package upstream

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/hedge"
	"skylark/internal/shared/liveness"
	"skylark/internal/shared/resperr"
)

// A route lacks the brokers that are down or have not registered yet, so a hash over it would move message groups.
// Skylark's name servers remember those brokers. The proxy asks all of them, because one may have lost its disk.

// shares is by broker name.
type shares map[string]liveness.Share

// loadShares also asks the name servers that seem to hang, unless two others answer.
func (c *Cluster) loadShares(topic string) (shares, error) { return c.sharesAt(c.answering(2), topic) }

// sharesAt waits hangTime for a second answer, and stragglerWait for each further one.
func (c *Cluster) sharesAt(addrs []string, topic string) (shares, error) {
	answers, failures := hedge.All(c.ctx, addrs, func(ctx context.Context, addr string) (map[string]liveness.Share, error) {
		return liveness.DecodeShares(c.own.Do(ctx, addr, liveness.SharesRequest(topic)))
	}, hangTime, stragglerWait)
	if len(answers) > 0 {
		return liveness.MergeShares(answers), nil
	} else if len(failures) > 0 {
		return nil, Refusal(failures[len(failures)-1])
	}
	return nil, Refusal(errNoNameServer)
}

// place returns the writable queues, sorted by broker name and never nil. The route counts for brokers without a share.
func (s shares) place(routed []body.QueueData) []body.QueueData {
	counts := map[string]int32{}
	for _, q := range routed {
		if q.Perm&codec.PermWrite != 0 {
			counts[q.BrokerName] = q.WriteQueueNums
		}
	}
	for name, share := range s {
		counts[name] = share.Queues
	}
	placed := []body.QueueData{}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if counts[name] > 0 && !s[name].Drained {
			placed = append(placed, body.QueueData{BrokerName: name, Perm: codec.PermWrite, WriteQueueNums: counts[name]})
		}
	}
	return placed
}

// KeepOrderedQueues adds the write queues that a failure has taken out of a FIFO topic's route, with addr as their master.
// Remoting producers hash over the route themselves. Those of other topics should avoid a failed broker.
func (c *Cluster) KeepOrderedQueues(ctx context.Context, topic, addr string, data *body.TopicRouteData) {
	ctx, cancel := context.WithTimeout(ctx, 2*hangTime) // clients wait 3 s for a route
	defer cancel()
	r, err := c.routes.get(ctx, topic)
	if err != nil || r.static != nil || !slices.ContainsFunc(r.placed, func(want body.QueueData) bool {
		q, b := findBroker(data, want.BrokerName)
		return q == nil || b == nil || q.Perm&codec.PermWrite == 0 || b.MasterAddr() == ""
	}) {
		return
	}
	if kind, _ := c.MessageType(ctx, topic); kind != "FIFO" {
		return
	}
	if fresh, err := c.routes.reload(ctx, topic); err == nil { // the change may be deliberate
		r = fresh
	}
	for _, want := range r.placed {
		q, b := findBroker(data, want.BrokerName)
		if q == nil {
			q = &body.QueueData{BrokerName: want.BrokerName}
			data.QueueDatas = append(data.QueueDatas, q)
		}
		if b == nil {
			b = &body.BrokerData{BrokerName: want.BrokerName}
			data.BrokerDatas = append(data.BrokerDatas, b)
		}
		if b.BrokerAddrs == nil {
			b.BrokerAddrs = map[int64]string{}
		}
		q.Perm, q.WriteQueueNums, b.BrokerAddrs[codec.MasterID] = q.Perm|codec.PermWrite, want.WriteQueueNums, addr
	}
	slices.SortFunc(data.QueueDatas, func(a, b *body.QueueData) int { return cmp.Compare(a.BrokerName, b.BrokerName) })
}

func findBroker(data *body.TopicRouteData, name string) (q *body.QueueData, b *body.BrokerData) {
	if i := slices.IndexFunc(data.QueueDatas, func(q *body.QueueData) bool { return q.BrokerName == name }); i >= 0 {
		q = data.QueueDatas[i]
	}
	if i := slices.IndexFunc(data.BrokerDatas, func(b *body.BrokerData) bool { return b.BrokerName == name }); i >= 0 {
		b = data.BrokerDatas[i]
	}
	return q, b
}

// ExplainAbsence adds the remedy to the error of a send to a broker name that has no master. It does not wait.
func (c *Cluster) ExplainAbsence(topic, broker string, err error) error {
	code := Code(err)
	if code != codec.RespServiceNotAvailable && code != codec.RespBrokerNotExist && code != codec.RespSlaveNotAvailable ||
		c.ExpectsMaster(broker) {
		return err
	}
	r, _ := c.routes.get(noWait, topic)
	if !slices.ContainsFunc(r.placed, func(q body.QueueData) bool { return q.BrokerName == broker }) {
		return err
	}
	return resperr.Newf(codec.RespServiceNotAvailable, "broker %s has no master, and its message groups wait for one to keep "+
		"their order; if it is gone for good, run `mqadmin wipeWritePerm -b %[1]s`: %v", broker, err)
}
