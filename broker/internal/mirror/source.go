package mirror

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2/pkg/pool/byteslice"
	"golang.org/x/sync/errgroup"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
	"skylark/internal/textenc"
	"skylark/internal/wording"
)

const (
	callTimeout = 10 * time.Second
	// maxQueues bounds the queues of a mirror at one broker.
	maxQueues = 50_000
	// parallelCalls bounds the small requests that are under way together.
	parallelCalls = 32
)

// bodies has the buffers of responses. The workers give theirs back.
var bodies byteslice.Pool

// source is the client of one broker group of the other cluster.
type source struct {
	spec    insight.MirrorSpec
	login   *insight.MirrorLogin
	client  *client.Client
	namesrv *client.NameServers
	master  atomic.Pointer[body.BrokerData] // set by locate

	withoutMirrors atomic.Pointer[string] // a master that lists none
	ownersOnly     atomic.Bool            // it serves a retry topic only to the group of that name
	traits         traits                 // of the goroutine that makes surveys
	drained        bool                   // likewise; its name servers have taken its write permission
	brokerNames    []string               // likewise; all that its name servers list
	role           string                 // likewise; the last value of insight.RoleKey
}

func transportOf(l *insight.MirrorLogin) referral.Transport {
	return referral.Transport{TLS: l.TLS, CA: l.CA, ServerName: l.ServerName, Insecure: l.Insecure, Mutual: l.Cert+l.Key != ""}
}

func tlsConfig(l *insight.MirrorLogin) (*tls.Config, error) {
	c, err := transportOf(l).Config()
	if err != nil {
		return nil, err
	}
	if l.Cert+l.Key != "" {
		pair, err := tls.X509KeyPair(textenc.PEM(l.Cert), textenc.PEM(l.Key))
		if err != nil {
			return nil, wording.Errorf("the certificate for the source: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// newSource connects to nothing yet. The caller closes the result.
func (svc *Service) newSource(spec insight.MirrorSpec, l *insight.MirrorLogin) (*source, error) {
	secure, err := tlsConfig(l)
	if err != nil {
		return nil, err
	}
	c := client.New(client.Options{Dialer: svc.o.Dialer, TLS: secure, Log: svc.o.Log, CallTimeout: callTimeout,
		LinkTimeout: callTimeout, MaxPending: 2 * maxQueues, MaxFrameBytes: svc.o.Config.Own().FrameMaxLength,
		CoalesceWrites: true, BufferBytes: 512 << 10, NewBody: bodies.Get,
		Credentials: client.Credentials{AccessKey: l.AccessKey, SecretKey: l.SecretKey}})
	return &source{spec: spec, login: l, client: c, namesrv: client.NewNameServers(c, spec.From)}, nil
}

// openSource is newSource for a stored mirror.
func (svc *Service) openSource(d *definition) (*source, error) {
	text, err := svc.o.Access.Unseal(d.Login)
	var l insight.MirrorLogin
	if err != nil || json.Unmarshal(text, &l) != nil {
		return nil, errors.New("the source's credentials cannot be decrypted here; give them again with mirror resume")
	}
	return svc.newSource(d.Spec, &l)
}

func (s *source) close() { _ = s.client.Close() } // never fails

// asConsumer reports whether the source allows only the requests of a consumer.
func (s *source) asConsumer() bool { return len(s.spec.Groups) > 0 }

// brokers returns the source's broker groups by name.
func (s *source) brokers(ctx context.Context) (map[string]*body.BrokerData, error) {
	if !s.asConsumer() {
		info, err := s.namesrv.ClusterInfo(ctx)
		if err != nil {
			return nil, wording.Errorf("the source's name servers: %w", err)
		}
		return info.BrokerAddrTable, nil
	}
	routes, err := s.routes(ctx, s.spec.Topics)
	all := map[string]*body.BrokerData{}
	for _, route := range routes {
		for _, b := range route.BrokerDatas {
			if b != nil {
				all[b.BrokerName] = b
			}
		}
	}
	return all, err
}

// routes has an empty route for each topic that does not exist.
func (s *source) routes(ctx context.Context, topics []string) ([]body.TopicRouteData, error) {
	routes := make([]body.TopicRouteData, len(topics))
	return routes, each(ctx, topics, func(i int, topic string) error {
		route, err := s.namesrv.Route(ctx, topic)
		if err == nil {
			routes[i] = *route
		} else if !client.IsResponse(err, codec.RespTopicNotExist) {
			return wording.Errorf("the source's route of %s: %w", topic, err)
		}
		return nil
	})
}

var errNoMaster = errors.New("the source has no master")

// locate finds the master. While the name servers fail, the last one counts.
func (s *source) locate(ctx context.Context) error {
	all, err := s.brokers(ctx)
	old, b := s.master.Load(), all[s.spec.Broker]
	switch {
	case err != nil && old != nil:
		return nil
	case err != nil:
		return err
	case b == nil || b.MasterAddr() == "":
		return wording.Errorf("%w of %s", errNoMaster, s.spec.Broker)
	}
	s.brokerNames = slices.Sorted(maps.Keys(all))
	if s.master.Store(b); old != nil && old.MasterAddr() != b.MasterAddr() {
		s.client.Drop(old.MasterAddr()) // with its long polls
	}
	return nil
}

func (s *source) addr() string { return s.master.Load().MasterAddr() }

func (s *source) reviveTopic() string { return codec.ReviveTopic(s.master.Load().Cluster) }

// addressed names the broker for a proxy, and tells a Skylark source that the request is a mirror's.
func (s *source) addressed(req *codec.Command) *codec.Command {
	req.Set(codec.ExtBrokerName, s.spec.Broker)
	req.SetBool(insight.FromMirror, true)
	return req
}

// newRequest takes nil for no header.
func newRequest(code int, header any, data []byte) *codec.Command {
	req := protocol.NewRequest(code, header)
	req.Body = data
	return req
}

func (s *source) call(ctx context.Context, code int, header any, data []byte) (*codec.Command, error) {
	return s.send(ctx, newRequest(code, header, data))
}

func (s *source) send(ctx context.Context, req *codec.Command) (*codec.Command, error) {
	resp, err := s.client.Do(ctx, s.addr(), s.addressed(req))
	if err != nil {
		return nil, wording.Errorf("source %s: %w", s.spec.Broker, err)
	}
	return resp, nil
}

func (s *source) do(ctx context.Context, code int, header any) ([]byte, error) {
	resp, err := s.call(ctx, code, header, nil)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// ask decodes the body of a response.
func ask[T any](ctx context.Context, s *source, code int) (v T, err error) {
	data, err := s.do(ctx, code, nil)
	if err == nil {
		err = body.Decode(data, &v)
	}
	return v, err
}

// isRefusal reports whether the source will not serve a request, however often it is asked.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*client.ResponseError](err)
	if !ok {
		return false
	}
	switch e.Code {
	case codec.RespRequestCodeNotSupported, codec.RespTopicNotExist, codec.RespSubscriptionGroupNotExist:
		return true
	}
	return client.IsDenial(err)
}

// queueKey names a queue of the source.
type queueKey struct {
	topic string
	id    int32
}

func (k queueKey) String() string { return k.Wording().Error() }
func (k queueKey) Wording() error { return wording.Errorf("queue %d of %s", k.id, k.topic) }

func (s *source) pullGroup(topic string) string {
	if owner, isRetry := strings.CutPrefix(topic, codec.RetryTopicPrefix); isRetry && s.ownersOnly.Load() {
		return owner
	}
	return cmp.Or(s.spec.PullGroup, codec.ToolsConsumerGroup)
}

// wantsOwner reports whether a pull must be repeated, because the authorization of Java 5.5 wants a retry topic's own group.
// That is not the first choice, since it counts in the group's statistics, and makes a new group for the retries of POP.
func (s *source) wantsOwner(err error) bool {
	e, ok := errors.AsType[*client.ResponseError](err)
	if ok = ok && strings.Contains(e.Remark, "retry topic does not match"); ok {
		s.ownersOnly.Store(true)
	}
	return ok
}

// pullRequest asks for up to n messages, which the source may wait for.
func (s *source) pullRequest(k queueKey, at codec.QueueOffset, n int, wait time.Duration) *codec.Command {
	return s.addressed(protocol.NewPull(codec.PullMessageHeader{ConsumerGroup: []byte(s.pullGroup(k.topic)),
		Topic: []byte(k.topic), QueueID: k.id, QueueOffset: at, MaxMsgNums: int32(n), SuspendTimeoutMillis: wait.Milliseconds()}))
}

func parsePull(resp *codec.Command, err error) (*client.PullResult, error) {
	if err != nil {
		return nil, err
	}
	return client.ParsePull(resp)
}

func (s *source) pull(ctx context.Context, k queueKey, at codec.QueueOffset, n int) (*client.PullResult, error) {
	conn, err := s.client.Conn(ctx, s.addr())
	if err != nil {
		return nil, err
	}
	return s.pullOn(ctx, conn, k, at, n)
}

func (s *source) pullOn(ctx context.Context, conn *client.Conn, k queueKey, at codec.QueueOffset, n int,
) (*client.PullResult, error) {
	res, err := parsePull(conn.Call(ctx, s.pullRequest(k, at, n, 0)))
	if s.wantsOwner(err) {
		res, err = parsePull(conn.Call(ctx, s.pullRequest(k, at, n, 0)))
	}
	if client.IsResponse(err, codec.RespSubscriptionGroupNotExist) {
		err = wording.Errorf("create the group %s at the source: %w", s.pullGroup(k.topic), err)
	}
	return res, err
}

func (s *source) end(ctx context.Context, k queueKey) (codec.QueueOffset, error) {
	return s.offset(ctx, codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: k.topic, QueueID: k.id,
		Committed: true})
}

// proveRole fails if the broker is an elected master of Skylark, and cannot show that it has no successor.
func (s *source) proveRole(ctx context.Context, k queueKey) error {
	req := newRequest(codec.ReqGetMaxOffset,
		&codec.GetMaxOffsetRequestHeader{Topic: k.topic, QueueID: k.id, Committed: true}, nil)
	req.SetBool(insight.ProveRole, true)
	_, err := s.send(ctx, req)
	return err
}

// first is the offset of a queue's oldest message.
func (s *source) first(ctx context.Context, k queueKey) (codec.QueueOffset, error) {
	return s.offset(ctx, codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: k.topic, QueueID: k.id})
}

// offset makes a request whose response is an offset.
func (s *source) offset(ctx context.Context, code int, header any) (codec.QueueOffset, error) {
	resp, err := s.call(ctx, code, header, nil)
	if err != nil {
		return 0, err
	}
	at, err := strconv.ParseInt(resp.Get("offset"), 10, 64)
	return codec.QueueOffset(at), err
}

// forbidWrites takes a topic out of the producers' routes. A Skylark source also fences it.
func (s *source) forbidWrites(ctx context.Context, c *body.TopicConfig) error {
	_, err := s.do(ctx, codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: c.TopicName,
		DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: c.ReadQueueNums, WriteQueueNums: c.WriteQueueNums,
		Perm: c.Perm &^ codec.PermWrite, Order: c.Order, TopicSysFlag: &c.TopicSysFlag,
		TopicFilterType: string(cmp.Or(c.TopicFilterType, body.SingleTag))})
	return err
}

// each calls f for the items, several at a time, until one fails.
func each[T any](ctx context.Context, items []T, f func(i int, item T) error) error {
	return eachAtOnce(ctx, parallelCalls, items, f)
}

// collect is each with results, which are in the order of the items.
func collect[T, R any](ctx context.Context, items []T, f func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	return results, each(ctx, items, func(i int, item T) (err error) {
		results[i], err = f(item)
		return err
	})
}

func eachAtOnce[T any](ctx context.Context, n int, items []T, f func(i int, item T) error) error {
	g, going := errgroup.WithContext(ctx)
	var taken atomic.Int64
	for range min(len(items), n) {
		g.Go(func() (err error) {
			for i := int(taken.Add(1)) - 1; i < len(items) && err == nil; i = int(taken.Add(1)) - 1 {
				if err = going.Err(); err == nil {
					err = f(i, items[i])
				}
			}
			return err
		})
	}
	return g.Wait()
}
