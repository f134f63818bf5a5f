package access

import (
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/acl"
)

// A server remembers the authenticated consumers that it has denied: for the diagnosis, and because a group may begin on
// other replica groups meanwhile. The entries stay in memory, because a user without rights must not store anything.

const (
	// These bound the attempts that are remembered.
	maxDenied, maxDeniedPerUser = 16384, 4096
	// These bound the attempts of which a proxy tells the brokers at a time.
	maxRelayed, maxRelayedPerUser = 256, 4
	// deniedFor is how long an attempt is remembered, and stillDenied how long it counts as going on: two heartbeats.
	deniedFor, stillDenied = time.Hour, time.Minute
)

type denials struct {
	mu       sync.Mutex
	attempts map[subscriber][]attempt // one for each user
	users    map[string]int           // how many attempts each has
	count    int
}

// subscriber has no topic if the request has named only a group.
type subscriber struct{ group, topic string }

type attempt struct {
	caller *Caller
	began  int64 // ms, of the first request with which a clustering consumer begins, or 0
	last   int64 // ms
}

// noteDenied remembers a denied request, if it is one that every consumer keeps making.
func (c *Caller) noteDenied(args any) {
	switch a := args.(type) {
	case *codec.QueryConsumerOffsetRequestHeader:
		c.noteAttempt(a.ConsumerGroup, a.Topic, true)
	case *codec.PopMessageRequestHeader:
		c.noteAttempt(a.ConsumerGroup, a.Topic, true)
	case *codec.PullMessageHeader:
		c.noteAttempt(Borrow(a.ConsumerGroup), Borrow(a.Topic), false)
	case *codec.GetRouteInfoRequestHeader: // without a route, a client sends no heartbeat
		if group, ok := strings.CutPrefix(a.Topic, codec.RetryTopicPrefix); ok {
			c.noteAttempt(group, "", false)
		}
	case *body.CheckClientRequestBody:
		if a.SubscriptionData != nil {
			c.noteAttempt(a.Group, a.SubscriptionData.Topic, false)
		} else {
			c.noteAttempt(a.Group, "", false)
		}
	case *body.HeartbeatData:
		for _, cd := range a.ConsumerDataSet {
			if cd == nil {
				continue
			} else if len(cd.SubscriptionDataSet) == 0 {
				c.noteAttempt(cd.GroupName, "", false)
			}
			for _, sub := range cd.SubscriptionDataSet {
				if sub != nil && !codec.IsRetryTopic(sub.Topic) {
					c.noteAttempt(cd.GroupName, sub.Topic, cd.MessageModel != body.Broadcasting)
				}
			}
		}
	}
}

// NoteAttempt remembers that the caller was kept from consuming a topic, which may be "", in a group.
func (c *Caller) NoteAttempt(group, topic string) { c.noteAttempt(group, topic, false) }

// noteAttempt keeps no argument.
func (c *Caller) noteAttempt(group, topic string, begins bool) {
	if len(group) > codec.MaxRetryTopicLength || topic != "" && codec.ValidateTopic(strings.Clone(topic)) != nil {
		return
	}
	d, who := &c.svc.denied, subscriber{strings.Clone(group), strings.Clone(topic)}
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.attempts[who]
	i := slices.IndexFunc(list, func(a attempt) bool { return a.caller.name == c.name })
	if i < 0 {
		if d.count >= maxDenied || d.users[c.name] >= maxDeniedPerUser {
			return
		}
		i, list = len(list), append(list, attempt{})
		d.attempts[who], d.users[c.name], d.count = list, d.users[c.name]+1, d.count+1
	}
	a := &list[i]
	if a.caller, a.last = new(*c), c.svc.o.Clock.Millis(); begins && a.began == 0 {
		a.began = a.last
	}
}

// sweep visits every attempt, and forgets those for which it gets true.
func (d *denials) sweep(forget func(subscriber, attempt) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for who, list := range d.attempts {
		d.attempts[who] = slices.DeleteFunc(list, func(a attempt) bool {
			if !forget(who, a) {
				return false
			}
			d.count--
			if d.users[a.caller.name]--; d.users[a.caller.name] == 0 {
				delete(d.users, a.caller.name)
			}
			return true
		})
		if len(d.attempts[who]) == 0 {
			delete(d.attempts, who)
		}
	}
}

func (s *Service) expireDenials() {
	oldest := s.o.Clock.Millis() - deniedFor.Milliseconds()
	s.denied.sweep(func(_ subscriber, a attempt) bool { return a.last < oldest })
}

// ForgetDenials is told that a group was deleted.
func (s *Service) ForgetDenials(group string) {
	s.denied.sweep(func(who subscriber, _ attempt) bool { return who.group == group })
}

// DeniedSince returns the time in ms at which a clustering consumer was first kept from beginning a topic, or 0.
func (s *Service) DeniedSince(group, topic string) (first int64) {
	s.denied.mu.Lock()
	defer s.denied.mu.Unlock()
	for _, a := range s.denied.attempts[subscriber{group, topic}] {
		if a.began != 0 && (first == 0 || a.began < first) {
			first = a.began
		}
	}
	return first
}

// Attempts returns the topics for which each caller has just been denied as a consumer of a group. A topic may be "".
func (s *Service) Attempts(group string) map[*Caller][]string {
	topics, oldest := map[*Caller][]string{}, s.o.Clock.Millis()-stillDenied.Milliseconds()
	s.denied.sweep(func(who subscriber, a attempt) bool {
		if who.group == group && a.last >= oldest && (a.caller.name != "" || a.caller.forwarded) {
			topics[a.caller] = append(topics[a.caller], who.topic)
		}
		return false
	})
	return topics
}

// Lacks returns the resource that now keeps the caller from consuming a topic, which may be "", in a group. The resource
// is "" if the credentials are no longer valid.
func (c *Caller) Lacks(topic, group string) (resource string, denied bool) {
	switch a, unrestricted := c.rights(); {
	case unrestricted:
		return "", false
	case a == nil:
		return "", true
	case c.Group(group, acl.Sub) != nil:
		return "Group:" + group, true
	}
	return "Topic:" + topic, topic != "" && c.Consume(topic, group) != nil
}

// TakeAttempts empties a proxy's table. It returns requests that have no effect, for the proxy to sign. A Skylark broker
// checks each as one of the denied user, and so learns of the attempt.
func (s *Service) TakeAttempts() (requests []*codec.Command) {
	taken := map[string]int{}
	s.denied.sweep(func(who subscriber, a attempt) bool { // in random order, so each has its turn
		name := a.caller.name
		if s.plain || s.inner.AccessKey == "" || name == "" || len(requests) >= maxRelayed || taken[name] >= maxRelayedPerUser {
			return true
		}
		check, req := body.CheckClientRequestBody{Group: who.group}, protocol.NewRequest(codec.ReqCheckClientConfig, struct{}{})
		if who.topic != "" {
			check.SubscriptionData = &body.SubscriptionData{Topic: who.topic, SubString: body.SubscribeAll}
		}
		req.Body, _ = body.Encode(&check) // plain strings
		requests, taken[name] = append(requests, onBehalfOf(a.caller, req)), taken[name]+1
		return true
	})
	return requests
}
