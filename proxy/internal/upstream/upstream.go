// Package upstream is a proxy's view of the cluster behind it: brokers, routes, topics, groups and users. All of it is
// cached from name servers and brokers. The gRPC backend and the remoting port share it.
package upstream

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/access"
	"skylark/internal/shared/discovery"
	"skylark/internal/shared/resperr"
	"skylark/internal/vfs"
)

// RequestTimeout bounds a request to a broker, not counting the wait of a long poll.
const RequestTimeout = 30 * time.Second

// MaxCallbacks bounds a broker's requests to one client that are in progress. Check-backs come in bursts.
const MaxCallbacks = 4096

// Options lists everything that the package uses.
type Options struct {
	Config *config.Set
	Dialer client.Dialer // nil means TCP
	Log    *slog.Logger
}

// Cluster is the view. Its methods are safe for concurrent use.
type Cluster struct {
	Access *access.Service

	o       Options
	plain   bool           // o.Dialer has no TLS
	own     *client.Client // for the proxy's own requests, which it signs
	namesrv nameServers
	peers   peers
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	tasks   sync.WaitGroup

	brokers     atomic.Pointer[directory]
	detours     atomic.Pointer[detours]
	dialers     *cache[client.Dialer] // see loadDialer
	directories *cache[directory]     // has one key; it joins concurrent reloads
	routes      *cache[route]
	types       *cache[topicKind]
	shared      *cache[struct{}] // see loadShared
	groups      *cache[groupCopy]
	groupCopies *cache[groupCopy] // by copyKey
	users       *cache[weight]    // the users that Access has a copy of

	sightings sightings
	isolated  sync.Map // the brokers, as []string, of each topic that was found in a namespace, or hearsay

	usersVersions     sync.Map    // the last protocol.UsersVersionField, as int64, of each broker name
	userFailureLogged atomic.Bool // within the last failureLogInterval
}

// New checks the settings and begins to watch the name servers. It waits only for the address server.
func New(o Options) (*Cluster, error) {
	c := newCluster(o)
	err := c.configureNameServers()
	if err != nil {
		return nil, err
	}
	if c.Access, err = access.OpenForProxy(access.Options{Config: o.Config, FS: vfs.OS, Clock: clock.System,
		Log: o.Log, Denied: func(user string) { c.users.markStale(user) }}); err != nil {
		return nil, err
	}
	c.start()
	c.Access.Start(c)
	if c.Access.Enforced() {
		c.Every(attemptInterval, c.relayAttempts)
	}
	return c, nil
}

// NewInBroker is New with the users and the name servers of a broker.
func NewInBroker(o Options, users *access.Service, nameServers func() []string) *Cluster {
	c := newCluster(o)
	c.Access = users
	c.namesrv.list = discovery.New(discovery.Options{Configured: func() string { return strings.Join(nameServers(), ";") },
		Clock: clock.System, Log: c.o.Log})
	c.start()
	return c
}

func newCluster(o Options) *Cluster {
	c := &Cluster{o: o, plain: o.Dialer == nil}
	c.o.Log = o.Log.With("part", "proxy")
	if o.Dialer == nil {
		c.o.Dialer = client.NewDialer(client.ServerLinkTimeout)
	}
	c.namesrv.sources, c.peers.byAddr = map[string]*source{}, map[string]*peer{}
	c.sightings.byTopic = map[string]map[string]time.Time{}
	return c
}

func (c *Cluster) start() {
	p, own := c.o.Config.Proxy(), c.ClientOptions()
	own.Credentials = c.Access.Credentials()
	c.own = client.New(own)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.brokers.Store(&directory{})
	c.detours.Store(&detours{})
	c.directories = newCache(cacheLimits{}, c.loadDirectory)
	routeLimits := cacheLimits{p.TopicRouteServiceCacheRefreshSeconds, p.TopicRouteServiceCacheExpiredSeconds,
		p.TopicRouteServiceCacheMaxNum}
	c.routes, c.dialers = newCache(routeLimits, c.loadRoute), newCache(routeLimits, c.loadDialer)
	c.shared = newCache(cacheLimits{0, p.TopicRouteServiceCacheExpiredSeconds, p.TopicRouteServiceCacheMaxNum}, c.loadShared)
	c.types = newCache(cacheLimits{p.TopicConfigCacheRefreshSeconds, p.TopicConfigCacheExpiredSeconds,
		p.TopicConfigCacheMaxNum}, c.loadType)
	groupLimits := cacheLimits{p.SubscriptionGroupConfigCacheRefreshSeconds, p.SubscriptionGroupConfigCacheExpiredSeconds,
		p.SubscriptionGroupConfigCacheMaxNum}
	c.groups, c.groupCopies = newCache(groupLimits, c.loadGroup), newCache(groupLimits, c.loadCopy)
	c.users = newCache(cacheLimits{min(p.UserCacheRefreshSeconds, p.AclCacheRefreshSeconds),
		min(p.UserCacheExpiredSeconds, p.AclCacheExpiredSeconds), min(p.UserCacheMaxNum, p.AclCacheMaxNum)}, c.loadUser)
	c.Every(failureLogInterval, func() { c.userFailureLogged.Store(false) })
	c.watchNameServers()
	c.watchBrokers()
}

// ClientOptions returns the options for connections to brokers. They sign nothing.
func (c *Cluster) ClientOptions() client.Options {
	return client.Options{Dialer: client.DialerFunc(c.dial), Log: c.o.Log,
		ConnectTimeout: time.Duration(c.o.Config.Client().ConnectTimeoutMillis) * time.Millisecond,
		MaxFrameBytes:  c.o.Config.Own().FrameMaxLength, MaxHandlers: MaxCallbacks}
}

// Every calls f at intervals until Close.
func (c *Cluster) Every(interval time.Duration, f func()) {
	c.tasks.Go(func() { clock.Every(clock.System.NewTicker(interval), c.ctx.Done(), f) })
}

// Close ends the background work and the connections.
func (c *Cluster) Close() {
	c.cancel()
	_ = c.own.Close() // never fails
	c.tasks.Wait()
}

// Refusal returns the error of a request to another server as a *resperr.Error. It returns nil for nil.
func Refusal(err error) error {
	if err == nil {
		return nil
	}
	if refused, ok := errors.AsType[*resperr.Error](err); ok {
		return refused
	}
	if refused, ok := errors.AsType[*client.ResponseError](err); ok {
		return resperr.New(refused.Code, refused.Remark)
	}
	return resperr.New(codec.RespServiceNotAvailable, err.Error())
}

// Code returns the response code for an error.
func Code(err error) int {
	if refused, ok := errors.AsType[*resperr.Error](Refusal(err)); ok {
		return refused.Code
	}
	return codec.RespSuccess
}
