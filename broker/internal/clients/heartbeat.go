package clients

import (
	"strings"

	"skylark/broker/conn"
	"skylark/broker/internal/refusal"
	"skylark/broker/lock"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor"
)

// Heartbeat registers the groups of a client. resend asks the client to include its subscriptions in the next heartbeat.
// Heartbeat keeps no part of hb.
func (svc *Service) Heartbeat(cl conn.Client, hb *body.HeartbeatData) (resend bool, err error) {
	if hb.ClientID == "" {
		return false, refusal.New(codec.RespInvalidParameter, "the heartbeat has no clientID")
	}
	if n := max(len(hb.ConsumerDataSet), len(hb.ProducerDataSet)); n > conn.MaxGroupsPerConn { // before any is created
		return false, refusal.Newf(codec.RespSystemError, "the heartbeat has %d groups, and a connection may have %d", n,
			conn.MaxGroupsPerConn)
	}
	// Names are cloned where they are kept: they are pieces of the request's text.
	cl.ID, cl.LastUpdate = strings.Clone(hb.ClientID), svc.o.Clock.Millis()
	defer svc.ForgetIfClosed(cl.Conn)
	if s := SessionOf(cl.Conn); s != nil {
		s.sdk.Store(isSDKHeartbeat(cl, hb))
		s.ClientID.Store(new(cl.ID))
	}
	// Java answers true to every V1 heartbeat: the client has sent its subscriptions and shall go on so.
	resend = hb.HeartbeatFingerprint == 0
	if len(hb.ConsumerDataSet) > 1 {
		svc.createGroups(hb)
	}
	for _, cd := range hb.ConsumerDataSet {
		if cd == nil || cd.GroupName == "" {
			continue
		}
		again, err := svc.registerConsumer(cl, cd, hb)
		if err != nil {
			return false, refusal.New(codec.RespSystemError, err.Error())
		}
		resend = resend || again
	}
	if svc.o.Config.Broker().EnableRegisterProducer {
		for _, pd := range hb.ProducerDataSet {
			if pd == nil || pd.GroupName == "" {
				continue
			}
			if err := svc.o.Producers.Register(strings.Clone(pd.GroupName), cl); err != nil {
				return false, refusal.New(codec.RespSystemError, err.Error())
			}
		}
	}
	return resend, nil
}

// registerConsumer registers one group. As in Java, a group that cannot be created is skipped; its pulls report the
// reason.
func (svc *Service) registerConsumer(cl conn.Client, cd *body.ConsumerData,
	hb *body.HeartbeatData) (resend bool, err error) {
	if svc.o.Config.Broker().RejectPullConsumerEnable && cd.ConsumeType == body.ConsumeActively {
		return false, nil
	}
	if svc.o.Groups.Get(cd.GroupName) == nil && svc.o.Self.CheckTables() != nil {
		return true, nil
	}
	g, err := svc.o.Groups.Find(strings.Clone(cd.GroupName))
	if err != nil {
		svc.o.Log.Warn("consumer not registered", "group", cd.GroupName, "client", cl.ID, "remote",
			cl.Conn.RemoteAddr(), "error", err)
		return false, nil
	}
	if err := svc.ensureRetryTopic(cd, int(g.Config.RetryQueueNums)); err != nil {
		svc.o.Log.Warn("retry topic not made", "group", cd.GroupName, "error", err)
	}
	reg := conn.Registration{Client: cl, Group: g.Name, Type: cd.ConsumeType, Model: cd.MessageModel,
		From: cd.ConsumeFromWhere, WithoutSub: hb.WithoutSub && hb.HeartbeatFingerprint != 0,
		Fingerprint: hb.HeartbeatFingerprint}
	var changed []*conn.Subscription
	for _, sd := range cd.SubscriptionDataSet {
		if sd == nil || sd.Topic == "" {
			continue
		}
		// One that cannot be compiled is registered too: it harms nobody, and its pulls are answered with the
		// reason.
		s, _ := conn.NewSubscription(cloneSubscription(sd))
		reg.Subscription = append(reg.Subscription, s)
		if svc.isNewFilter(cl.Conn, g.Name, s) {
			changed = append(changed, s)
		}
	}
	svc.noteBroadcastStart(cl, cd)
	if resend, err = svc.members.Register(reg, g.Config.NotifyConsumerIDsChangedEnable); err == nil {
		svc.noteBroadcaster(&reg)
		if len(changed) > 0 {
			svc.o.WakePulls(cl.Conn, g.Name, changed)
		}
	}
	return resend, err
}

// isNewFilter reports whether pulls of a connection may be parked with another filter than sub.
func (svc *Service) isNewFilter(c reactor.Conn, group string, sub *conn.Subscription) bool {
	members, topic := svc.members.Get(group), []byte(sub.Data.Topic)
	if members == nil {
		return false
	}
	old, known := members.OwnSubscription(c, topic, 0)
	if !known {
		old = members.Subscription(topic)
	}
	return old == nil || !old.SameFilter(sub)
}

func cloneSubscription(sd *body.SubscriptionData) *body.SubscriptionData {
	c := *sd
	c.Topic, c.SubString = strings.Clone(sd.Topic), strings.Clone(sd.SubString)
	c.ExpressionType = strings.Clone(sd.ExpressionType)
	c.TagsSet = make([]string, len(sd.TagsSet))
	for i, t := range sd.TagsSet {
		c.TagsSet[i] = strings.Clone(t)
	}
	return &c
}

// ensureRetryTopic makes the group's retry topic at its first heartbeat. It is an order topic if one of the
// subscribed topics is.
func (svc *Service) ensureRetryTopic(cd *body.ConsumerData, queues int) error {
	if queues <= 0 {
		return nil
	}
	order := svc.subscribesOrdered(cd)
	name := codec.RetryTopic(cd.GroupName)
	if t := svc.o.Topics.Get(name); t != nil {
		if order && !t.Order {
			return svc.o.Topics.SetOrder(name)
		}
		return nil
	}
	_, err := svc.o.Topics.CreateInSendBack(name, queues, codec.PermRead|codec.PermWrite, cd.UnitMode, order)
	return err
}

// subscribesOrdered reports whether any subscribed topic is ordered.
func (svc *Service) subscribesOrdered(cd *body.ConsumerData) bool {
	for _, sd := range cd.SubscriptionDataSet {
		if sd != nil {
			if t := svc.o.Topics.Get(sd.Topic); t != nil && t.Order {
				return true
			}
		}
	}
	return false
}

// createGroups creates the missing groups and retry topics of a heartbeat with one write for each table.
func (svc *Service) createGroups(hb *body.HeartbeatData) {
	var unknown []string
	for _, cd := range hb.ConsumerDataSet {
		if cd != nil && cd.GroupName != "" && svc.o.Groups.Get(cd.GroupName) == nil {
			unknown = append(unknown, strings.Clone(cd.GroupName))
		}
	}
	if len(unknown) > 0 && svc.o.Self.CheckTables() == nil {
		svc.o.Groups.FindAll(unknown)
	}
	var list []topic.SendBack
	for _, cd := range hb.ConsumerDataSet {
		if cd == nil || cd.GroupName == "" || svc.o.Topics.Get(codec.RetryTopic(cd.GroupName)) != nil {
			continue
		}
		if g := svc.o.Groups.Get(cd.GroupName); g != nil && g.Config.RetryQueueNums > 0 {
			list = append(list, topic.SendBack{Name: codec.RetryTopic(cd.GroupName), QueueNums: int(g.Config.RetryQueueNums),
				Perm: codec.PermRead | codec.PermWrite, Unit: cd.UnitMode, Order: svc.subscribesOrdered(cd)})
		}
	}
	if err := svc.o.Topics.CreateAllInSendBack(list); err != nil {
		svc.o.Log.Warn("retry topics not made", "groups", len(list), "error", err)
	}
}

// subscribed hands the SQL92 subscriptions of a heartbeat to their table.
func (svc *Service) subscribed(groupName string, subs []*conn.Subscription) {
	list := make([]*body.SubscriptionData, 0, len(subs))
	for _, s := range subs {
		list = append(list, &s.Data)
	}
	if err := svc.o.Filters.Register(groupName, list); err != nil {
		svc.o.Log.Error("SQL92 subscription not registered", "group", groupName, "error", err)
	}
}

// Unregister removes a client from a producer group, a consumer group or both. It reports whether that freed queues.
func (svc *Service) Unregister(c reactor.Conn, clientID, producerGroup, consumerGroup string) (unlocked bool) {
	if producerGroup != "" {
		svc.o.Producers.Unregister(producerGroup, c)
	}
	if consumerGroup != "" {
		var tell []lock.Notice
		if svc.o.Config.Own().QueueLockReleaseOnClose { // a client that left a queue locked may still consume it
			unlocked = svc.o.Locks.Holds(consumerGroup, clientID)
			tell = svc.o.Locks.ReleaseClient(consumerGroup, clientID)
		}
		changeStarts(c, func(st *Starts) { st.forgetGroup(consumerGroup) })
		forgetReports(c, consumerGroup)
		svc.unregisterElsewhere(c, clientID, consumerGroup)
		svc.members.Unregister(consumerGroup, c, svc.wantsNotice(consumerGroup))
		svc.tellToRebalance(tell)
	}
	return unlocked
}

// CheckSubscription returns an error if the broker cannot filter by sd, which may be nil.
func (svc *Service) CheckSubscription(sd *body.SubscriptionData) error {
	if sd == nil || sd.IsTag() {
		return nil
	}
	if !svc.o.Config.Broker().EnablePropertyFilter {
		return refusal.New(codec.RespSystemError,
			"The broker does not support consumer to filter message by "+sd.ExpressionType)
	}
	if _, err := conn.NewSubscription(sd); err != nil {
		return refusal.New(codec.RespSubscriptionParseFailed, err.Error())
	}
	return nil
}
