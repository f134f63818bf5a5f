package access

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/protocol"
	"skylark/internal/shared/acl"
)

// A server remembers the authenticated consumers that it has denied: for the diagnosis, and because a group may begin on
// other replica groups meanwhile. A master also stores them, as Denials, for its successors.

const (
	// MaxDenied and MaxDeniedPerUser bound the attempts that are remembered.
	MaxDenied, MaxDeniedPerUser = 16384, 4096
	// These bound the attempts of which a proxy tells the brokers at a time.
	maxRelayed, maxRelayedPerUser = 256, 4
	// DeniedFor is how long an attempt is remembered, and stillDenied how long it counts as going on: two heartbeats.
	DeniedFor, stillDenied = time.Hour, time.Minute
	// fieldDeniedFor marks a proxy's report of an attempt. It has the ms since attempt.began, or 0.
	fieldDeniedFor = "skylarkDeniedFor"
)

type denials struct {
	mu       sync.Mutex
	attempts map[subscriber][]attempt // one for each user
	users    map[string]int           // how many attempts each has
	count    int
	noted    chan struct{}
}

// subscriber has no topic if the request has named only a group.
type subscriber struct{ group, topic string }

type attempt struct {
	caller *Caller
	began  int64 // ms, of the first request with which a clustering consumer begins, or 0
	last   int64 // ms
	// relayed says on a proxy that the brokers were told of the last request, and on a broker that only proxies have denied.
	relayed bool
}

// noteDenied remembers a denied request, if it is one that every consumer keeps making.
func (c *Caller) noteDenied(args any) {
	switch a := args.(type) {
	case *codec.QueryConsumerOffsetRequestHeader:
		c.NoteAttempt(a.ConsumerGroup, a.Topic, true)
	case *codec.PopMessageRequestHeader:
		c.NoteAttempt(a.ConsumerGroup, a.Topic, true)
	case *codec.PullMessageHeader:
		c.NoteAttempt(Borrow(a.ConsumerGroup), Borrow(a.Topic), false)
	case *codec.GetRouteInfoRequestHeader: // without a route, a client sends no heartbeat
		if group, ok := strings.CutPrefix(a.Topic, codec.RetryTopicPrefix); ok {
			c.NoteAttempt(group, "", false)
		}
	case *body.CheckClientRequestBody: // a Java consumer with an SQL filter fails at its start
		c.NoteAttempt(a.Group, cmp.Or(a.SubscriptionData, &body.SubscriptionData{}).Topic, false)
	case *body.HeartbeatData:
		for _, cd := range a.ConsumerDataSet {
			if cd == nil {
				continue
			} else if len(cd.SubscriptionDataSet) == 0 {
				c.NoteAttempt(cd.GroupName, "", false)
			}
			for _, sub := range cd.SubscriptionDataSet {
				if sub != nil && !codec.IsRetryTopic(sub.Topic) {
					c.NoteAttempt(cd.GroupName, sub.Topic, cd.MessageModel != body.Broadcasting)
				}
			}
		}
	}
}

// NoteAttempt remembers that the caller was kept from consuming a topic, which may be "", in a group. begins says that a
// clustering consumer begins with such a request. It keeps no argument.
func (c *Caller) NoteAttempt(group, topic string, begins bool) {
	a := attempt{last: c.svc.o.Clock.Millis()}
	if begins {
		a.began = a.last
	}
	c.remember(group, topic, a)
}

// NoteRelayed reports whether a request is from TakeAttempts, and then remembers the attempt. It needs no check: the proxy
// has recorded the denial, and the right may have been granted since.
func (c *Caller) NoteRelayed(cmd *codec.Command, args any) bool {
	check, ok := args.(*body.CheckClientRequestBody)
	age, err := strconv.ParseInt(cmd.Get(fieldDeniedFor), 10, 64)
	if !ok || err != nil || c == nil || !c.forwarded {
		return false
	}
	a := attempt{last: c.svc.o.Clock.Millis(), relayed: true}
	if age > 0 {
		a.began = max(a.last-age, 1)
	}
	c.remember(check.Group, cmp.Or(check.SubscriptionData, &body.SubscriptionData{}).Topic, a)
	return true
}

func (c *Caller) remember(group, topic string, a attempt) {
	d, who := &c.svc.denied, subscriber{strings.Clone(group), strings.Clone(topic)}
	if len(group) > codec.MaxRetryTopicLength || topic != "" && codec.ValidateTopic(who.topic) != nil {
		return
	}
	a.caller = new(*c)
	d.mu.Lock()
	defer d.mu.Unlock()
	chans.Notify(d.noted)
	list := d.attempts[who]
	if i := slices.IndexFunc(list, func(old attempt) bool { return old.caller.name == c.name }); i >= 0 {
		a.began, a.relayed = clock.Earlier(a.began, list[i].began), a.relayed && list[i].relayed
		list[i] = a
	} else if d.count < MaxDenied && d.users[c.name] < MaxDeniedPerUser {
		d.attempts[who], d.users[c.name], d.count = append(list, a), d.users[c.name]+1, d.count+1
	}
}

// all visits every attempt, in random order.
func (d *denials) all(yield func(subscriber, *attempt) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for who, list := range d.attempts {
		for i := range list {
			if !yield(who, &list[i]) {
				return
			}
		}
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
	oldest := s.o.Clock.Millis() - DeniedFor.Milliseconds()
	s.denied.sweep(func(_ subscriber, a attempt) bool { return a.last < oldest })
}

// ForgetDenials is told that a group was deleted.
func (s *Service) ForgetDenials(group string) {
	s.denied.sweep(func(who subscriber, _ attempt) bool { return who.group == group })
}

// Denial is what a master stores of an attempt.
type Denial struct {
	Group, Topic string     `json:"-"`
	User         string     `json:"user"`
	Addr         netip.Addr `json:"addr"`
	Began        int64      `json:"began"`
	Last         int64      `json:"last"`
}

// DenialNoted signals, to one receiver, that Denials may have more.
func (s *Service) DenialNoted() <-chan struct{} { return s.denied.noted }

// Denials lists the attempts that have a user, a topic and a valid group.
func (s *Service) Denials() (list []Denial) {
	for who, a := range s.denied.all {
		list = append(list, Denial{who.group, who.topic, a.caller.name, a.caller.addr, a.began, a.last})
	}
	return slices.DeleteFunc(list, func(d Denial) bool {
		return d.User == "" || d.Topic == "" || codec.ValidateGroup(d.Group) != nil
	})
}

// DeniedSince returns the time in ms at which a clustering consumer was first kept from beginning a topic, or 0. What only
// proxies have denied, or only the stored Denials say, counts once that user has the rights, so that another tenant cannot
// move a group's start.
func (s *Service) DeniedSince(group, topic string, stored []Denial) (first int64) {
	s.denied.mu.Lock()
	list := slices.Clone(s.denied.attempts[subscriber{group, topic}])
	s.denied.mu.Unlock()
	for _, d := range stored {
		if a := s.state.Load().accounts[d.User]; a != nil {
			list = append(list, attempt{caller: &Caller{svc: s, name: d.User, key: a.key, addr: d.Addr},
				began: d.Began, relayed: true})
		}
	}
	for _, a := range list {
		if !a.relayed || a.caller.Consume(topic, group) == nil {
			first = clock.Earlier(first, a.began)
		}
	}
	return first
}

// Attempts returns the topics for which each caller has just been denied as a consumer of a group. A topic may be "".
func (s *Service) Attempts(group string) map[*Caller][]string {
	topics, oldest := map[*Caller][]string{}, s.o.Clock.Millis()-stillDenied.Milliseconds()
	for who, a := range s.denied.all {
		if who.group == group && a.last >= oldest && (a.caller.name != "" || a.caller.forwarded) {
			topics[a.caller] = append(topics[a.caller], who.topic)
		}
	}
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

// TakeAttempts returns requests for a proxy to sign, which tell Skylark's brokers of its latest denials and have no effect
// on others. They must arrive within transit.
func (s *Service) TakeAttempts(transit time.Duration) (requests []*codec.Command) {
	if s.plain || s.inner.AccessKey == "" {
		return nil
	}
	taken, arrival := map[string]int{}, s.o.Clock.Millis()+transit.Milliseconds()
	for who, a := range s.denied.all {
		name := a.caller.name
		if a.relayed || name == "" || len(requests) >= maxRelayed || taken[name] >= maxRelayedPerUser {
			continue
		}
		check, req := body.CheckClientRequestBody{Group: who.group}, protocol.NewRequest(codec.ReqCheckClientConfig, struct{}{})
		if who.topic != "" {
			check.SubscriptionData = &body.SubscriptionData{Topic: who.topic, SubString: body.SubscribeAll}
		}
		req.Body, _ = body.Encode(&check) // plain strings
		req.Set(fieldDeniedFor, strconv.FormatInt(arrival-cmp.Or(a.began, arrival), 10))
		requests, taken[name], a.relayed = append(requests, onBehalfOf(a.caller, req)), taken[name]+1, true
	}
	return requests
}
