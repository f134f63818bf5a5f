package ops

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/fanout"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
	"skylark/internal/signature"
	"skylark/internal/wording"
)

const (
	// DefaultTimeout bounds each request to a server.
	DefaultTimeout = 5 * time.Second
	// maxParallel bounds the requests of one fan-out.
	maxParallel = 16
	// maxResponseBytes holds the topic table of the largest broker.
	maxResponseBytes = 256 << 20
	maxWarnings      = 100
)

// Dialer returns a dialer with TLS, or with nil a plain one.
func Dialer(tlsConfig *tls.Config) client.Dialer { return client.TLSDialer(&net.Dialer{}, tlsConfig) }

// NewClient returns a client for sessions. dialer may be nil.
func NewClient(dialer client.Dialer, timeout time.Duration) *client.Client {
	return client.New(client.Options{Dialer: dialer, CallTimeout: timeout, ConnectTimeout: timeout,
		MaxFrameBytes: maxResponseBytes, Log: slog.New(slog.DiscardHandler)})
}

// Target says which servers a session talks to, and as whom.
type Target struct {
	Client      *client.Client
	NameServers []string
	// InNameServer says that NameServers is only the name server that runs the session, and not a list from the user.
	InNameServer bool
	// Direct is the address of the one broker to use without asking a name server.
	Direct string
	// Cluster and Broker, if set, select among the known brokers. Broker is a name or an address.
	Cluster, Broker string
	User            client.Credentials
	// Translated asks brokers for the message ids of their texts.
	Translated bool
}

// Session serves one command or one HTTP request. It looks the brokers up once, and waits for an unreachable one only once.
type Session struct {
	Target

	lookup  sync.Once
	brokers []Broker
	failed  error
	// settings has a function for each Broker that reads them once.
	settings sync.Map
	// shares has such a function for each topic, for rememberedShares.
	shares sync.Map
	// unselected returns a session with all brokers, whatever Cluster and Broker say.
	unselected func() *Session
	// phrases has the error or phrase behind each text of the results, and the tables that brokers have sent.
	phrases *sync.Map

	mu       sync.Mutex
	down     map[string]error // by address
	warnings []string
	partial  bool
}

// NewSession returns a session, which needs no closing.
func NewSession(t Target) *Session {
	s := &Session{Target: t, down: map[string]error{}, phrases: &sync.Map{}}
	s.unselected = sync.OnceValue(func() *Session {
		if s.Cluster == "" && s.Broker == "" {
			return s
		}
		all := s.fork()
		all.Cluster, all.Broker = "", ""
		return all
	})
	return s
}

// fork returns a session that looks at the cluster anew, and whose texts may become part of this one's results.
func (s *Session) fork() *Session {
	child := NewSession(s.Target)
	child.phrases = s.phrases
	return child
}

// Warnings returns what the user should know about the results. partial reports that a broker's share is missing.
func (s *Session) Warnings() (warnings []string, partial bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.warnings)), s.partial
}

func (s *Session) warnf(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := phrasef(format, args...); len(s.warnings) < maxWarnings && !slices.Contains(s.warnings, p.Error()) {
		s.warnings = append(s.warnings, s.text(p))
	}
}

// missing records that err has left a gap in the result.
func (s *Session) missing(err error) {
	s.warnf("%v", err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partial = true
}

// Request builds a request. header may be nil.
func Request(code int, header any) *codec.Command { return protocol.NewRequest(code, header) }

// BodyRequest builds a request whose body is one of the types of package body.
func BodyRequest(code int, header, content any) *codec.Command {
	req := Request(code, header)
	var err error
	if req.Body, err = body.Encode(content); err != nil {
		panic("BUG: ops: " + err.Error())
	}
	return req
}

func (s *Session) signed(req *codec.Command) *codec.Command {
	if s.User.AccessKey == "" {
		return req.Clone() // a call changes its request, and fan-outs share one
	}
	return signature.NewKey(s.User.SecretKey).Sign(req, s.User.AccessKey)
}

// Call sends a request to a broker. A response other than SUCCESS comes with a *client.ResponseError.
func (s *Session) Call(ctx context.Context, b Broker, req *codec.Command) (*codec.Command, error) {
	s.mu.Lock()
	err := s.down[b.Addr]
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if s.Translated {
		req = req.Clone()
		req.Flag |= wording.Flag
	}
	resp, err := s.Client.Do(ctx, b.Addr, s.signed(req))
	if s.Translated && resp != nil {
		s.keepPhrases(req, resp)
	}
	switch {
	case err == nil:
		return resp, nil
	case b.Addr == s.Direct && insight.IsUnsupported(err) && s.isNameServer(ctx, b.Addr):
		return resp, Invalidf("%s is a name server; give it with -n, and a broker with -b", b.Addr)
	case isResponse(err), ctx.Err() != nil:
		return resp, errorf("%v: %w", b, err)
	case errors.Is(err, client.ErrTimeout):
		err = errors.New("it did not answer in time")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down[b.Addr] == nil {
		s.down[b.Addr] = errorf("%v is unreachable: %w", b, ExplainLink(err))
	}
	return nil, s.down[b.Addr]
}

func (s *Session) isNameServer(ctx context.Context, addr string) bool {
	_, err := s.Client.Do(ctx, addr, Request(codec.ReqGetBrokerClusterInfo, nil))
	return err == nil
}

var errNoNameServer = Invalidf("no name server is known; give -n HOST:PORT or set NAMESRV_ADDR")

// AskNameServers returns the first successful response. The request is not signed: name servers have no users, and
// whoever sees a signature can replay it.
func (s *Session) AskNameServers(ctx context.Context, req *codec.Command) (*codec.Command, error) {
	if len(s.NameServers) == 0 {
		return nil, errNoNameServer
	}
	resp, err := client.NewNameServers(s.Client, s.NameServers).Do(ctx, req)
	if err != nil && !isResponse(err) {
		err = errorf("no name server of %v is reachable: %w", s.NameServers, ExplainLink(err))
	}
	return resp, ExplainPort(s.NameServers, err)
}

// Decode reads the body of a response in Java's JSON. An empty body gives the zero value.
func Decode[T any](resp *codec.Command, err error) (v T, _ error) {
	if err == nil && len(resp.Body) > 0 {
		err = body.Decode(resp.Body, &v)
	}
	return v, err
}

// decodeInsight reads the response to one of Skylark's own requests.
func decodeInsight[T any](resp *codec.Command, err error) (v T, _ error) {
	if err == nil {
		err = json.Unmarshal(resp.Body, &v)
	}
	return v, err
}

// decodeOptional is decodeInsight with the zero value for a broker that does not know the request, such as Java's.
func decodeOptional[T any](resp *codec.Command, err error) (v T, _ error) {
	if insight.IsUnsupported(err) {
		return v, nil
	}
	return decodeInsight[T](resp, err)
}

// Answer is what one broker said.
type Answer[T any] struct {
	Broker Broker
	Value  T
}

// parallel calls f for the indexes below n.
func parallel(n int, f func(i int)) { fanout.Range(n, maxParallel, f) }

// Selector picks brokers: Session.Brokers, Session.Masters or Session.Readers.
type Selector func(context.Context) ([]Broker, error)

// Gather asks the selected brokers at once. One that does not know the topic or group is left out. Other errors become
// warnings, unless no broker has answered.
func Gather[T any](ctx context.Context, s *Session, pick Selector, ask func(Broker) (T, error)) ([]Answer[T], error) {
	brokers, err := pick(ctx)
	if err != nil {
		return nil, err
	}
	values, errs := make([]T, len(brokers)), make([]error, len(brokers))
	parallel(len(brokers), func(i int) { values[i], errs[i] = ask(brokers[i]) })
	var answers []Answer[T]
	var failures []error
	for i, err := range errs {
		if err == nil {
			answers = append(answers, Answer[T]{brokers[i], values[i]})
		} else if KindOf(err) != NotFound {
			failures = append(failures, err)
		}
	}
	if len(answers) == 0 {
		return nil, errors.Join(failures...)
	}
	for _, err := range failures {
		s.missing(err)
	}
	return answers, nil
}

// Ask is Gather for one request with a body in Java's JSON.
func Ask[T any](ctx context.Context, s *Session, pick Selector, req *codec.Command) ([]Answer[T], error) {
	return Gather(ctx, s, pick, func(b Broker) (T, error) { return Decode[T](s.Call(ctx, b, req)) })
}

// requireComplete refuses a change that would be computed from a part of the cluster.
func (s *Session) requireComplete() error {
	if _, partial := s.Warnings(); partial {
		return errors.New("nothing was changed, because a broker is missing; select the others one by one to go on without it")
	}
	return nil
}
