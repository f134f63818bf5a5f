package lite

import (
	"hash/maphash"
	"maps"
	"slices"

	"skylark/codec"
)

var seed = maphash.MakeSeed()

// waitID takes the place of a queue id in the table of parked pops. If two members of a group share one, a message can wait
// until the end of a poll.
func (k clientKey) waitID() int32 { return -2 - int32(maphash.String(seed, k.id)>>34) }

// Wake tells the subscribers of one group, or with "" of all, to look at a queue. It ignores other kinds of queue, and never
// waits.
func (svc *Service) Wake(queue, groupName string) {
	parent, _, ok := codec.SplitLiteQueue(queue)
	if !ok {
		return
	}
	var woken []clientKey
	svc.mu.Lock()
	for _, name := range [...]string{queue, parent} {
		for s := range svc.listeners[name] {
			if s.dormant || groupName != "" && groupName != s.group {
				continue
			}
			if !s.isReady[queue] {
				s.ready, s.isReady[queue], woken = append(s.ready, queue), true, append(woken, s.clientKey)
			} else if s.watched { // a notification leaves queues ready in which it finds nothing
				woken = append(woken, s.clientKey)
			}
		}
	}
	svc.mu.Unlock()
	for _, key := range woken {
		svc.o.Pop().Polling().Notify(parent, key.group, key.waitID())
		svc.o.Pop().Watchers().Notify(parent, key.group, key.waitID())
	}
}

// announce wakes a group for those queues in which it is behind.
func (svc *Service) announce(groupName string, queues []string) {
	for _, name := range queues {
		if svc.isBehind(groupName, name) {
			svc.Wake(name, groupName)
		}
	}
}

// isBehind is also true for an offset beyond the end, which a pop corrects.
func (svc *Service) isBehind(groupName, queue string) bool {
	at, _ := svc.o.Offsets.Query(groupName, queue, 0)
	return svc.o.Store.MaxOffset(queue, 0) != at
}

// Dispatch makes the members of a group look at all their queues.
func (svc *Service) Dispatch(groupName string) error {
	g, err := svc.boundGroup(groupName, "")
	if err == nil {
		svc.announce(g.Name, Queues(svc.o.Store, g.LiteParent()))
	}
	return err
}

// Reader gives one pop the queues of its client, which need not have subscribed yet.
type Reader struct {
	svc    *Service
	key    clientKey
	parent string
}

// Reader checks that a group may pop the lite topics of a parent.
func (svc *Service) Reader(parent, groupName, clientID string) (*Reader, error) {
	g, err := svc.boundGroup(groupName, parent)
	if err != nil {
		return nil, err
	}
	key := keyOf(g, clientID)
	svc.rouse(key)
	return &Reader{svc, key, parent}, nil
}

// rouse makes the list of ready queues of a dormant subscriber.
func (svc *Service) rouse(key clientKey) {
	svc.mu.Lock()
	s := svc.subscribers[key]
	if s == nil || !s.dormant {
		svc.mu.Unlock()
		return
	}
	queues := slices.Sorted(maps.Keys(s.queues))
	s.dormant = false
	svc.mu.Unlock()
	if key.id == "" {
		queues = Queues(svc.o.Store, s.parent)
	}
	svc.announce(key.group, queues)
}

// WaitID is the queue id under which the pop must park.
func (r *Reader) WaitID() int32 { return r.key.waitID() }

// next returns the first ready queue, or "".
func (r *Reader) next(take bool) string {
	r.svc.mu.Lock()
	defer r.svc.mu.Unlock()
	s := r.svc.subscribers[r.key]
	if s == nil || s.parent != r.parent {
		return ""
	}
	if s.polled = r.svc.o.Clock.Millis(); len(s.ready) == 0 {
		return ""
	}
	name := s.ready[0]
	if take {
		s.ready = s.ready[1:]
		delete(s.isReady, name)
	}
	return name
}

// HasReady reports whether Queues would have something to look at. r may be nil.
func (r *Reader) HasReady() bool { return r != nil && r.next(false) != "" }

// Peek yields the ready queues and leaves them ready.
func (r *Reader) Peek(yield func(string) bool) {
	var ready []string
	r.svc.mu.Lock()
	if s := r.svc.subscribers[r.key]; s != nil && s.parent == r.parent {
		ready, s.watched = slices.Clone(s.ready), true
	}
	r.svc.mu.Unlock()
	for _, name := range ready {
		if !yield(name) {
			return
		}
	}
}

// Queues yields the ready queues, each once. The caller must pop each: it becomes ready again when its messages are
// acknowledged or visible, or when another arrives.
func (r *Reader) Queues(yield func(string) bool) {
	seen := map[string]bool{}
	for name := r.next(true); name != ""; name = r.next(true) {
		if seen[name] { // within one attempt the engine would give the same messages again
			r.svc.Wake(name, r.key.group)
			return
		}
		if seen[name] = true; r.svc.isBehind(r.key.group, name) && !r.svc.isExpiring(name) && !yield(name) {
			return
		}
	}
}
