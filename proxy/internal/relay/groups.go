package relay

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/remote"
	"skylark/internal/shared/resperr"
	"skylark/proxy/internal/upstream"
)

const (
	// stragglerWait is how long the other brokers have once one has answered. Clients wait 3 s.
	stragglerWait = time.Second
	// repeatWindow absorbs the copies of a heartbeat: a client sends one for each broker, and all reach the proxy.
	repeatWindow = time.Second
	// maxOwed bounds the requests that a silent broker holds after the client has had its response.
	maxOwed = 8
)

var errNoBroker = resperr.New(codec.RespServiceNotAvailable, "the proxy knows no broker for this client")

// registration is a client's last heartbeat that no broker has refused.
type registration struct {
	request *request
	at      time.Time // zero if it has reached none
}

// register keeps a heartbeat, within the budget. nil forgets the last one. It runs in s.groups.
func (s *session) register(r *request, at time.Time) {
	if old := s.registration.Load(); old != nil {
		s.account.Unpark(old.request.bytes)
	}
	var next *registration
	if r != nil && s.account.Park(r.bytes) {
		next = &registration{r, at}
	}
	s.registration.Store(next)
}

// heartbeat goes to all brokers that the client may use. The response has no fields, so the client never leaves its
// subscriptions out, and the heartbeat can be repeated to a new master.
func (s *session) heartbeat(r *request) {
	s.ends.noteGroups(r.args.(*body.HeartbeatData))
	if id := r.args.(*body.HeartbeatData).ClientID; len(id) <= maxClientIDBytes {
		s.held.clientID.Store(new(strings.Clone(id)))
	}
	s.groups.add(func() {
		var err error
		s.registrant.Store(r.caller)
		last := s.registration.Load()
		if last == nil || time.Since(last.at) >= repeatWindow || !bytes.Equal(last.request.cmd.Body, r.cmd.Body) {
			topics := upstream.SubscribedTopics(r.args.(*body.HeartbeatData))
			if _, err = s.gather(r, s.allBrokers(topics...)); err == nil {
				s.register(r, time.Now())
			} else if upstream.Code(err) == codec.RespServiceNotAvailable {
				s.register(r, time.Time{})
			}
		}
		r.finish(r.reply.Response(codec.RespSuccess, ""), err)
	})
}

func (s *session) unregister(r *request) {
	h := r.args.(*codec.UnregisterClientRequestHeader)
	s.ends.forgetGroup(h.ConsumerGroup)
	s.groups.add(func() {
		s.register(s.heartbeatWithout(h), time.Time{})
		_, err := s.gather(r, s.allBrokers())
		r.finish(r.reply.Response(codec.RespSuccess, ""), err)
	})
}

// heartbeatWithout returns the last heartbeat without the groups that the client leaves, which a repeat would bring back.
// It returns nil if no group is left, or if the heartbeat needs the client's own signature.
func (s *session) heartbeatWithout(left *codec.UnregisterClientRequestHeader) *request {
	last := s.registration.Load()
	if last == nil || s.keepsSignature(last.request) {
		return nil
	}
	next, cmd, hb := *last.request, *last.request.cmd, *last.request.args.(*body.HeartbeatData)
	hb.ProducerDataSet = slices.DeleteFunc(slices.Clone(hb.ProducerDataSet), func(p *body.ProducerData) bool {
		return p == nil || p.GroupName == left.ProducerGroup
	})
	hb.ConsumerDataSet = slices.DeleteFunc(slices.Clone(hb.ConsumerDataSet), func(c *body.ConsumerData) bool {
		return c == nil || c.GroupName == left.ConsumerGroup
	})
	var err error
	if cmd.Body, err = body.Encode(&hb); err != nil || len(hb.ProducerDataSet)+len(hb.ConsumerDataSet) == 0 {
		return nil
	}
	next.cmd, next.args, next.bytes = cmd.Clone(), &hb, next.bytes+max(len(cmd.Body)-len(next.cmd.Body), 0)
	return &next
}

// members merges the lists of all brokers, so that every member of a group divides the queues among the same clients.
func (s *session) members(r *request) {
	s.groups.add(func() {
		responses, err := s.gather(r, s.allBrokers())
		var all body.GetConsumerListByGroupResponseBody
		for _, resp := range responses {
			var one body.GetConsumerListByGroupResponseBody
			err = cmp.Or(err, body.Decode(resp.Body, &one))
			all.ConsumerIDList = append(all.ConsumerIDList, one.ConsumerIDList...)
		}
		slices.Sort(all.ConsumerIDList)
		all.ConsumerIDList = slices.Compact(all.ConsumerIDList)
		resp := r.reply.Response(codec.RespSuccess, "")
		if err == nil {
			resp.Body, err = body.Encode(&all)
		}
		r.finish(resp, err)
	})
}

// askAny serves a request that any broker of its topic can answer.
func (s *session) askAny(r *request) {
	s.groups.add(func() {
		var brokers []string
		if _, topic := r.destination(); topic != "" {
			brokers = s.cluster.ReadableAt(s.ctx, topic) // a new broker gets the request modes before it is opened
		}
		if brokers == nil {
			brokers = s.allBrokers()
		}
		if responses, err := s.gather(r, brokers); err != nil {
			r.finish(nil, err)
		} else {
			r.finish(responses[0], nil)
		}
	})
}

// allBrokers returns the brokers of the proxy's cluster, those of the topics, and those that the client has used.
func (s *session) allBrokers(topics ...string) []string {
	home, _ := s.cluster.Home(s.ctx) // the client may use another cluster
	all := slices.Concat(home, s.cluster.BrokersOfAny(s.ctx, topics), s.usedBrokers())
	slices.Sort(all)
	return slices.Compact(all)
}

// gather sends a request to several brokers. It returns the successful responses, or an error if there is none. It does not
// wait again for a broker that still owes an earlier response, unless no other one succeeds.
func (s *session) gather(r *request, brokers []string) (responses []*codec.Command, failure error) {
	type result struct {
		resp    *codec.Command
		err     error
		awaited bool
	}
	results, awaited := make(chan result, len(brokers)), 0
	for _, broker := range brokers {
		if s.owed[broker] == nil {
			s.owed[broker] = new(atomic.Int32)
		}
		owed := s.owed[broker]
		if owed.Load() >= maxOwed {
			results <- result{err: resperr.Newf(codec.RespServiceNotAvailable, "broker %s does not answer", broker)}
			continue
		}
		prompt := owed.Add(1) == 1
		if prompt {
			awaited++
		}
		s.relay(r, broker, func(resp *codec.Command, err error) {
			owed.Add(-1)
			resp, err = remote.Check(resp, err)
			results <- result{resp, err, prompt}
		})
	}
	var limit <-chan time.Time
	failure = errNoBroker
	for left := len(brokers); left > 0 && (awaited > 0 || responses == nil); left-- {
		select {
		case <-limit:
			return responses, nil
		case res := <-results:
			if res.awaited {
				awaited--
			}
			switch {
			case res.err == nil && responses == nil:
				limit, responses, failure = time.After(stragglerWait), append(responses, res.resp), nil
			case res.err == nil:
				responses = append(responses, res.resp)
			case upstream.Code(failure) == codec.RespServiceNotAvailable: // a refusal says more
				failure = res.err
			}
		}
	}
	return responses, failure
}
