package newqueues

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"skylark/broker/internal/registry"
	"skylark/broker/internal/stale"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
)

var errSilent = errors.New("it has not answered the last question")

// askAbout asks the open questions about some topics. A topic stays open until its hosts have answered, and askForEarly has
// been answered too.
func (svc *Service) askAbout(topics []string, periodic bool) (failure error) {
	silent := map[string]error{}
	for broker, p := range svc.peers {
		if p.silent && p.up && !periodic { // it would delay each new topic
			silent[broker] = errSilent
		}
	}
	toAll := slices.ContainsFunc(topics, func(name string) bool { return svc.open[name] == nil })
	for _, name := range topics {
		err := svc.ask(name, silent)
		if err == nil {
			delete(svc.open, name)
		} else if failure = fmt.Errorf("topic %s: %w", name, err); errors.Is(err, registry.ErrNoRoute) {
			break
		}
	}
	failure = cmp.Or(failure, svc.askForEarly(toAll, periodic))
	for broker, p := range svc.peers {
		if p.early != 0 && p.up {
			svc.keepOpen(topics, broker)
		}
	}
	return failure
}

// keepOpen adds a broker to those that have yet to answer about some topics.
func (svc *Service) keepOpen(topics []string, broker string) {
	for _, name := range topics {
		only, open := svc.open[name]
		if toAll := open && only == nil; !toAll && !slices.Contains(only, broker) && svc.o.Writable(name) == nil {
			svc.open[name] = append(only, broker)
		}
	}
}

// ask starts the consumers that the other brokers of a topic name. silent has the brokers that have failed in this round.
// A broker that has answered is not asked again while another is silent, since it would name later consumers too.
func (svc *Service) ask(name string, silent map[string]error) (failure error) {
	awaited := svc.open[name]
	if svc.o.Writable(name) != nil {
		return nil
	} else if awaited != nil && !slices.ContainsFunc(awaited, svc.isPlaced) {
		return nil // no route names them, and awaitUnplaced opens the question again
	} else if awaited != nil && !slices.ContainsFunc(awaited, func(broker string) bool { return silent[broker] == nil }) {
		return fmt.Errorf("%s: %w", awaited[0], silent[awaited[0]])
	}
	route, err := svc.o.Registrar.Route(name)
	if client.IsResponse(err, codec.RespTopicNotExist) {
		route = new(body.TopicRouteData)
	} else if err != nil {
		return errors.Join(registry.ErrNoRoute, err)
	}
	svc.open[name] = nil
	for broker, h := range svc.hostsIn(route) {
		if awaited != nil && !slices.Contains(awaited, broker) {
			continue
		} else if silent[broker] == nil {
			silent[broker] = svc.askHost(h, name)
		}
		if err := silent[broker]; err != nil {
			failure = fmt.Errorf("%s: %w", broker, err)
			svc.open[name] = append(svc.open[name], broker)
		}
	}
	return failure
}

// host is another broker that may have a topic.
type host struct {
	*body.BrokerData
	queues *body.QueueData // nil if the route lacks the broker
}

// hostsIn returns the other brokers of a route by name, and the rest of this cluster. A route does not prove that one of
// those lacks the topic: it may have been registering again, or the listing may have come from another name server.
func (svc *Service) hostsIn(route *body.TopicRouteData) map[string]host {
	self, hosts := svc.o.Config.Broker().BrokerName, map[string]host{}
	for name, p := range svc.peers {
		if svc.isUpInCluster(p) {
			hosts[name] = host{BrokerData: p.data}
		}
	}
	for _, q := range route.QueueDatas {
		i := slices.IndexFunc(route.BrokerDatas, func(d *body.BrokerData) bool { return d.BrokerName == q.BrokerName })
		if i >= 0 && q.BrokerName != self && len(route.BrokerDatas[i].BrokerAddrs) > 0 {
			hosts[q.BrokerName] = host{route.BrokerDatas[i], q}
		}
	}
	return hosts
}

// askHost starts the consumers that a broker has in a topic.
func (svc *Service) askHost(h host, name string) error {
	if h.queues == nil {
		var theirs body.TopicConfig
		resp, err := svc.call(h.BrokerData, codec.ReqGetTopicConfig, &codec.TopicRequestHeader{Topic: name})
		if refusal, ok := errors.AsType[*client.ResponseError](err); ok && refusal.Code != codec.RespSystemBusy &&
			refusal.Code != codec.RespServiceNotAvailable {
			return nil // it lacks the topic, or will never tell
		} else if err != nil {
			return err
		} else if err := body.Decode(resp.Body, &theirs); err != nil {
			return err
		}
		h.queues = &body.QueueData{ReadQueueNums: theirs.ReadQueueNums}
	}
	if err := svc.startGroupsOf(h.BrokerData, name, h.queues.ReadQueueNums); err != nil {
		return err
	}
	return svc.oweBroadcastersOf(h.BrokerData, name, svc.storedFrom(name))
}

// bestAddr returns the master's address if there is one.
func bestAddr(d *body.BrokerData) string {
	return d.BrokerAddrs[slices.Min(slices.Collect(maps.Keys(d.BrokerAddrs)))]
}

// startGroupsOf gives the groups that have an offset in a topic on a broker offset 0 in the queues where they lack one here.
func (svc *Service) startGroupsOf(other *body.BrokerData, name string, queues int32) error {
	var list body.GroupList
	resp, err := svc.call(other, codec.ReqQueryTopicConsumeByWho, &codec.TopicRequestHeader{Topic: name})
	if err != nil {
		return err
	} else if err := body.Decode(resp.Body, &list); err != nil {
		return err
	}
	for _, group := range list.GroupList {
		// A group that has read a deleted topic of this name starts at the beginning anyway.
		if insight.IsOwnGroup(group) || svc.hasAllOffsets(group, name) || svc.o.Stale.Consumed(group, name) {
			continue
		}
		commits, err := svc.hasOffset(other, group, name, queues)
		if physical, _ := svc.ownQueues(name); commits && len(physical) == 0 { // any queue here has moved here
			svc.await(stale.Always, stale.Subscriber{Group: group, Topic: name})
		} else if commits {
			err = svc.o.Offsets.StartAtBeginning(group, name, physical)
		}
		if err != nil {
			return err
		}
	}
	return svc.createGroupsOf(other, slices.DeleteFunc(list.GroupList, func(group string) bool {
		return len(svc.o.Offsets.Offsets(group, name)) == 0
	}))
}

// hasAllOffsets reports whether a group has offsets in a topic here, and lacks none. One that has begun some queues while an
// answer was missing would take the others for old.
func (svc *Service) hasAllOffsets(group, name string) bool {
	physical, _ := svc.ownQueues(name)
	return len(svc.o.Offsets.Offsets(group, name)) > 0 &&
		!svc.lacksOffset(stale.Subscriber{Group: group, Topic: name}, physical)
}

// createGroupsOf copies the missing groups from another broker, so that metrics and drains see their lag. It leaves out
// those of which that broker has only kept the offsets.
func (svc *Service) createGroupsOf(other *body.BrokerData, groups []string) error {
	groups = slices.DeleteFunc(groups, func(group string) bool { return svc.o.Groups.Get(group) != nil })
	if len(groups) == 0 || !svc.o.Config.Broker().AutoCreateSubscriptionGroup {
		return nil
	}
	var theirs body.SubscriptionGroupWrapper
	resp, err := svc.call(other, codec.ReqGetAllSubscriptionGroupConfig, nil)
	if err == nil {
		err = body.Decode(resp.Body, &theirs)
	}
	if models := theirs.SubscriptionGroupTable; err == nil && !svc.o.Self.IsSlave() {
		svc.o.Groups.Adopt(slices.DeleteFunc(groups, func(g string) bool { return models[g] == nil }), models)
	}
	return err
}

// hasOffset tells a group that commits from one that is only connected, as a broadcasting one is.
func (svc *Service) hasOffset(other *body.BrokerData, group, name string, queues int32) (bool, error) {
	for id := range min(queues, topic.MaxQueueNums) {
		_, err := svc.call(other, codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: group,
			TopicHeader: codec.TopicHeader{Logical: new(false)}, Topic: name, QueueID: id, SetZeroIfNotFound: new(false)})
		if !client.IsResponse(err, codec.RespQueryNotFound) {
			return err == nil, err
		}
	}
	return false, nil
}

// oweBroadcastersOf owes the messages here from a time in ms on to the broadcasting consumers that only another broker
// knows, in one topic or with "" in all.
func (svc *Service) oweBroadcastersOf(other *body.BrokerData, name string, since int64) error {
	theirs, err := svc.readersOn(other, &insight.ReadersHeader{Topic: name})
	if err != nil || len(theirs.List) == 0 {
		return err
	}
	known, unknown := svc.listed(name), map[string][]insight.Reader{}
	for _, r := range theirs.List {
		if !known[r] && svc.isOrdinary(r.Topic) && svc.o.Writable(r.Topic) == nil {
			unknown[r.Topic] = append(unknown[r.Topic], r)
		}
	}
	for owed, readers := range unknown {
		_, logical := svc.ownQueues(owed)
		svc.owe(readers, logical, since)
		for _, r := range readers {
			if name != "" && len(logical) > 0 { // the topic has older queues, so a lack of offsets shows an heir of the client id
				svc.o.Stale.ClearIdle(stale.Reader{Group: r.Group, ClientID: r.Client, Topic: name}.BeforeTopic())
			}
			// What its group has just got here for its offsets there is no backlog.
			s := stale.Subscriber{Group: r.Group, Topic: owed}
			justGot := name != "" || svc.o.Stale.AwaitedSince(s) >= since && len(svc.o.Offsets.Offsets(r.Group, owed)) == 0
			if justGot && r.Client != "" && !slices.Contains(theirs.Clustering, insight.Reader{Group: r.Group, Topic: owed}) {
				svc.o.Stale.NoteBroadcasting(s, svc.o.Clock.Millis())
			}
		}
	}
	return nil
}

func (svc *Service) readersOn(other *body.BrokerData, h *insight.ReadersHeader) (theirs insight.Readers, err error) {
	resp, err := svc.call(other, codec.ReqListReaders, h)
	if client.IsResponse(err, codec.RespRequestCodeNotSupported) || client.IsDenial(err) {
		return theirs, nil // RocketMQ keeps no list, and with authorization it denies a request that it does not know
	} else if err == nil {
		err = json.Unmarshal(resp.Body, &theirs)
	}
	return theirs, err
}

// listed returns the roster of a topic, or with "" of all.
func (svc *Service) listed(name string) map[insight.Reader]bool {
	known := map[insight.Reader]bool{}
	for _, r := range svc.o.Roster.List(name) {
		known[r] = true
	}
	return known
}

// ownQueues returns the queues of a topic that begin on this master, as the store and as clients number them. One that has
// moved here continues at the offsets of its former broker.
func (svc *Service) ownQueues(name string) (physical, logical []int32) {
	t, static := svc.o.Topics.Get(name), svc.o.Statics.Get(name)
	if t == nil || !svc.o.Self.ServesAsMaster() {
		return nil, nil
	} else if static == nil {
		all := Range(0, t.Config.ReadQueueNums)
		return all, all
	}
	for id, items := range static.HostedQueues {
		if len(items) == 1 && items[0].BrokerName == static.BrokerName {
			physical, logical = append(physical, items[0].QueueID), append(logical, id)
		}
	}
	return physical, logical
}

func (svc *Service) call(other *body.BrokerData, code int, header any) (*codec.Command, error) {
	ctx, cancel := context.WithTimeout(svc.o.Registrar.Context(), registry.QueryTimeout)
	defer cancel()
	return svc.o.Registrar.Client().For(other.BrokerName).Do(ctx, bestAddr(other), protocol.NewRequest(code, header))
}
