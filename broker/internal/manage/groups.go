package manage

import (
	"slices"
	"strings"

	"skylark/broker/internal/history"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// UpdateGroups creates or changes subscription groups, all or none.
func (svc *Service) UpdateGroups(list ...*body.SubscriptionGroupConfig) error {
	if i := slices.Index(list, nil); i >= 0 {
		return refusal.Newf(codec.RespInvalidParameter, "groupConfigList[%d] is null", i)
	}
	defer svc.pushGroups()
	return svc.o.Groups.Update(list...)
}

func (svc *Service) pushGroups() { svc.o.Cluster.PushGroups(svc.o.Durable.Replicated()) }

// DeleteGroup removes a group with its filters, and optionally its offsets. Its locks stay, since their holders go on.
func (svc *Service) DeleteGroup(name string, withOffsets bool) (err error) {
	if _, err := svc.o.Groups.Delete(name); err != nil {
		return refusal.Newf(codec.RespSystemError, "%v", err)
	}
	defer svc.pushGroups()
	if withOffsets {
		svc.o.NewQueues.Forget(name) // first, or a pop would begin at the old subscription
		svc.o.Offsets.DeleteGroup(name)
		if err := svc.o.Offsets.Save(); err != nil {
			return refusal.Newf(codec.RespSystemError, "%v", err)
		}
		svc.o.Pop.Forget(func(_, group string) bool { return group == name })
		err = svc.o.Pop.SaveOrder() // else a crash would give its acks to a new group of this name
	}
	if svc.o.Config.Broker().AutoDeleteUnusedStats {
		svc.o.Stats.DeleteGroup(name)
	}
	svc.o.PassedOver.Forget(name)
	svc.o.Roster.Forget(func(r insight.Reader) bool { return r.Group == name })
	svc.o.Roster.Save()
	svc.o.Stale.TakeIdle(func(r stale.Reader) bool { return r.Group == name })
	svc.o.Stale.Save()
	svc.history.Forget(history.Key{Group: name})
	svc.o.Filters.DeleteGroup(name)
	return err
}

// DeleteGroups is DeleteGroup for a list.
func (svc *Service) DeleteGroups(names []string, withOffsets bool) error {
	if len(names) == 0 || slices.ContainsFunc(names, isBlank) {
		return refusal.New(codec.RespInvalidParameter, "groupNameList is empty, or has a blank name")
	}
	for _, name := range names {
		if err := svc.DeleteGroup(name, withOffsets); err != nil {
			return err
		}
	}
	return nil
}

func isBlank(name string) bool { return strings.TrimSpace(name) == "" }

// Group returns a group. As in Java, it creates a missing one if the settings allow that.
func (svc *Service) Group(name string) (*body.SubscriptionGroupConfig, error) {
	if svc.o.Groups.Get(name) == nil {
		if err := svc.o.Self.CheckTables(); err != nil {
			return nil, err
		}
	}
	g, err := svc.o.Groups.Find(name)
	if err != nil {
		return nil, refusal.New(codec.RespSubscriptionGroupNotExist, "No group in this broker. group: "+name)
	}
	return &g.Config, nil
}

// GroupAccess returns whether a group may read a topic. If allow is not nil, it sets that first.
func (svc *Service) GroupAccess(group, topic string, allow *bool) (*body.GroupForbidden, error) {
	if allow != nil {
		if svc.o.Topics.Get(topic) == nil {
			return nil, refusal.Newf(codec.RespTopicNotExist, "Topic %s not exist!", topic)
		}
		if err := svc.o.Groups.SetForbidden(group, topic, !*allow); err != nil {
			return nil, err
		}
		svc.pushGroups()
	}
	readable := !svc.o.Groups.Forbidden(group, topic)
	return &body.GroupForbidden{Group: group, Topic: topic, Readable: &readable}, nil
}

// TopicsOf returns the topics in which a group has offsets.
func (svc *Service) TopicsOf(group string) *body.TopicList {
	return &body.TopicList{TopicList: svc.o.Offsets.TopicsOf(group), BrokerAddr: svc.o.Self.RouteAddr()}
}

// SysFlags returns the system flags of a topic and a group; nil for one that does not exist.
func (svc *Service) SysFlags(topic, group string) (ofTopic, ofGroup *int32) {
	if t := svc.o.Topics.Get(topic); t != nil {
		ofTopic = new(t.Config.TopicSysFlag)
	}
	if g := svc.o.Groups.Get(group); g != nil {
		ofGroup = new(g.Config.GroupSysFlag)
	}
	return ofTopic, ofGroup
}
