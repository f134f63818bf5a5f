package clients

import (
	"maps"
	"slices"
	"sync"

	"skylark/broker/conn"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// A client that reconnects, or moves between proxies, has its id on several connections, just as two processes with one id
// do. The reports tell them apart, because each has the time at which its consumer was created.

// maxAsked bounds the connections that are asked at once.
const maxAsked = 1024

// askTwins asks the connections of one client id, and does not wait. done gets an address for each consumer that is alive.
// complete is false if another one may answer later.
func (svc *Service) askTwins(group string, list []*conn.Client, done func(addrs []string, complete bool)) {
	var mu sync.Mutex
	list = list[:min(len(list), maxAsked)]
	byStart, left, complete, grpc := map[string]string{}, len(list), true, false
	for _, cl := range list {
		note := func(info *body.ConsumerRunningInfo, _ bool) {
			addr, s := cl.Conn.RemoteAddr().String(), SessionOf(cl.Conn)
			mu.Lock()
			switch {
			case info != nil && info.Properties[body.RunningConsumerStartTimestamp] != "":
				byStart[info.Properties[body.RunningConsumerStartTimestamp]] = addr
				grpc = grpc || info.Properties[insight.RunningProtocol] == insight.GRPC
			case s != nil && s.sdk.Load():
				complete = false
			default: // other programs may never tell
				byStart[addr] = addr
			}
			left--
			last := left == 0
			mu.Unlock()
			if last && grpc { // each of its proxies answers for it, and it divides no queues
				done(nil, true)
			} else if last {
				done(slices.Sorted(maps.Values(byStart)), complete)
			}
		}
		if svc.o.AskSubscriptions == nil {
			note(nil, false)
		} else {
			svc.o.AskSubscriptions(cl.Conn, group, cl.ID, shortTimeout, note)
		}
	}
}

// SharedIDs calls done with the addresses of the consumers that have one client id, by that id. It does not wait.
func (svc *Service) SharedIDs(group string, done func(map[string][]string)) {
	byID, shared, asked := map[string][]*conn.Client{}, map[string][]string{}, 0
	if members := svc.members.Get(group); members != nil {
		for _, cl := range members.Clients() {
			byID[cl.ID] = append(byID[cl.ID], cl)
		}
	}
	for id, list := range byID {
		if len(list) < 2 || asked >= maxAsked {
			delete(byID, id)
		} else {
			asked += len(list)
		}
	}
	var mu sync.Mutex
	left := len(byID)
	if left == 0 {
		done(nil)
	}
	for id, list := range byID {
		svc.askTwins(group, list, func(addrs []string, _ bool) {
			mu.Lock()
			defer mu.Unlock()
			if len(addrs) > 1 {
				shared[id] = addrs
			}
			if left--; left == 0 {
				done(shared)
			}
		})
	}
}
