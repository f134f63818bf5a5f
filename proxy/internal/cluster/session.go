package cluster

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/remote"
	"skylark/proxy/internal/upstream"
)

// heartbeatWait is how long a slow broker may delay a client's heartbeat, which times out after 3 s.
const heartbeatWait = 2 * time.Second

// session registers a client with the brokers of its topics. After a failover, its next heartbeat reaches the new master.
type session struct {
	backend *Backend
	client  backend.Client
	links   map[string]*link // by broker name
}

// Connect implements backend.Backend.
func (b *Backend) Connect(c backend.Client) backend.Session {
	return &session{backend: b, client: c, links: map[string]*link{}}
}

// Heartbeat fails only if a broker denies access. A client must be able to use the other brokers while one is down.
func (s *session) Heartbeat(ctx context.Context, c *backend.Call, language codec.LanguageCode,
	hb *body.HeartbeatData) error {
	data, err := body.Encode(hb)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatWait)
	defer cancel()
	brokers := s.brokersFor(ctx, hb)
	errs := make([]error, len(brokers))
	var calls sync.WaitGroup
	for i, broker := range brokers {
		via, req := s.linkTo(broker, hb).client, codec.NewRequest(codec.ReqHeartBeat)
		req.Language, req.Body = language, data
		calls.Go(func() { _, errs[i] = remote.Check(s.backend.call(ctx, via, c, broker, req)) })
	}
	calls.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return upstream.Code(err) == codec.RespNoPermission }); i >= 0 {
		return errs[i]
	}
	return nil
}

func (s *session) brokersFor(ctx context.Context, hb *body.HeartbeatData) []string {
	topics := upstream.SubscribedTopics(hb)
	for _, producer := range hb.ProducerDataSet {
		topics = append(topics, producer.GroupName)
	}
	brokers := s.backend.cluster.BrokersOfAny(ctx, topics)
	if len(brokers) == 0 && len(hb.ConsumerDataSet) > 0 {
		brokers, _ = s.backend.cluster.Home(ctx) // the next heartbeat tries again
	}
	return brokers
}

func (s *session) linkTo(broker string, hb *body.HeartbeatData) *link {
	l := s.links[broker]
	if l != nil && (l.key.owner == s || l.key.groups == groupsOf(hb)) {
		return l
	}
	if l != nil {
		s.backend.registry.leave(s, l)
	}
	s.links[broker] = s.backend.registry.join(s, hb.ClientID, broker, groupsOf(hb))
	return s.links[broker]
}

// groupsOf returns a text that is equal for clients with the same groups.
func groupsOf(hb *body.HeartbeatData) string {
	var names []string
	for _, producer := range hb.ProducerDataSet {
		names = append(names, "producer"+strconv.Quote(producer.GroupName))
	}
	for _, consumer := range hb.ConsumerDataSet {
		names = append(names, "consumer"+strconv.Quote(consumer.GroupName))
	}
	slices.Sort(names)
	return strings.Join(names, "")
}

// Close implements backend.Session.
func (s *session) Close() {
	for _, l := range s.links {
		s.backend.registry.leave(s, l)
	}
	clear(s.links)
}
