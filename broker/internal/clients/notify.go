package clients

import (
	"maps"
	"slices"
	"sync"
	"time"

	"skylark/reactor"
)

// wantsNotice reports whether the members of a group are notified of membership changes.
func (svc *Service) wantsNotice(name string) bool {
	g := svc.o.Groups.Get(name)
	return g == nil || g.Config.NotifyConsumerIDsChangedEnable
}

// noticeInterval is how often notices go out with realTimeNotifyConsumerChange=false (Java
// DefaultConsumerIdsChangeListener: 15 s).
const noticeInterval = 15 * time.Second

// notices are the groups whose members wait to be told of a change.
type notices struct {
	mu     sync.Mutex
	groups map[string][]reactor.Conn
}

// membersChanged notifies the members of a group, now or at the next noticeInterval.
func (svc *Service) membersChanged(groupName string, members []reactor.Conn) {
	c := svc.o.Config.Broker()
	switch {
	case !c.NotifyConsumerIdsChangedEnable:
	case c.RealTimeNotifyConsumerChange:
		svc.notify(groupName, members)
	default:
		svc.notices.mu.Lock()
		defer svc.notices.mu.Unlock()
		if svc.notices.groups == nil {
			svc.notices.groups = map[string][]reactor.Conn{}
		}
		svc.notices.groups[groupName] = members
	}
}

func (svc *Service) sendNotices() {
	svc.notices.mu.Lock()
	groups := svc.notices.groups
	svc.notices.groups = nil
	svc.notices.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		svc.notify(name, groups[name])
	}
}

// notify tells members of a group to rebalance.
func (svc *Service) notify(groupName string, members []reactor.Conn) {
	for _, c := range members {
		if err := svc.o.Notify(c, groupName); err != nil {
			svc.o.Log.Debug("member not told of a change", "group", groupName, "remote", c.RemoteAddr(), "error", err)
		}
	}
}
