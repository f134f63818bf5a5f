package upstream

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
)

const (
	// watchInterval is how often the name servers are asked for their brokers, and failoverInterval how often during a
	// failover.
	watchInterval, failoverInterval = time.Second, 100 * time.Millisecond
	// readyGrace keeps the proxies ready through a failover, which would otherwise take all of them out of service at once.
	readyGrace = 5 * time.Second
	// unlistedGrace keeps a broker usable while a restarted name server waits for its registration.
	unlistedGrace = time.Minute
	// defaultCluster is the default of rocketMQClusterName.
	defaultCluster = "DefaultCluster"
)

// directory maps broker names to brokers. It is never modified once it is published.
type directory map[string]broker

type broker struct {
	cluster  string
	addr     string // of the member with the lowest id
	master   bool
	unlisted time.Time // when the name server stopped listing it, or zero

	epoch      int64     // of the master, or 0 if it is not known
	replicated bool      // other members are listed
	silent     bool      // it does not answer the proxy's probes
	promoted   time.Time // when this master took the place of another entry, or zero
	vacant     time.Time // when the master was lost, or zero
}

func (b broker) sameRole(other broker) bool { return b.addr == other.addr && b.master == other.master }

func (b broker) inService() bool { return b.master && !b.silent && b.unlisted.IsZero() }

func (c *Cluster) watchBrokers() {
	failing, last := false, time.Now()
	c.Every(failoverInterval, func() {
		if time.Since(last) < watchInterval && !c.failingOver() && !c.detours.Load().any(detour.Moving) {
			return
		}
		last = time.Now()
		_, err := c.directories.reload(c.ctx, "")
		if err != nil && !failing && c.ctx.Err() == nil {
			c.o.Log.Warn("no name server answers; known routes stay in use", "error", err)
		}
		failing = err != nil
	})
}

func (c *Cluster) loadDirectory(string) (directory, error) {
	if err := c.namesrv.list.Missing(); err != nil {
		return nil, Refusal(err)
	}
	addrs := c.NameServers()
	if err := c.refreshListings(addrs); err != nil {
		c.namesrv.ranked.Store(nil)
		return nil, Refusal(err)
	}
	listings, listed := c.namesrv.listings(), map[string]bool{}
	old, next := *c.brokers.Load(), directory{}
	for name, b := range old {
		if b.unlisted.IsZero() {
			b.unlisted = time.Now()
		}
		if time.Since(b.unlisted) < unlistedGrace {
			next[name] = b
		}
	}
	for name, claims := range claims(listings) {
		for i, claim := range claims {
			claims[i].silent, listed[claim.addr] = c.healthOf(name, claim.addr).silent, true
		}
		next[name] = c.follow(name, old[name], claims)
	}
	// An address that is listed under another name has been inherited.
	maps.DeleteFunc(next, func(_ string, b broker) bool { return !b.unlisted.IsZero() && listed[b.addr] })
	c.namesrv.ranked.Store(new(rank(addrs, listings, next)))
	c.followReferrals(listings)
	c.noteBrokers(next)
	c.brokers.Store(&next)
	if !maps.Equal(old, next) {
		c.routes.markAllStale()
	}
	for name, b := range next {
		// The other brokers may have answered with defaults, and a former master with what it had before it was replaced.
		if b.inService() && (!old[name].inService() || !b.sameRole(old[name])) {
			c.groupCopies.markAllStale()
			c.groups.markAllStale()
			c.users.markAllStale()
			c.types.markAllStale()
		}
	}
	c.dropReplaced(next, listed)
	return next, nil
}

// follow returns the next entry of a broker name.
func (c *Cluster) follow(name string, old broker, claims []claim) broker {
	// The name servers that know the master may have failed.
	if old.master && old.epoch > 0 && c.healthOf(name, old.addr).failure == nil {
		claims = append(claims, claim{broker: old})
	}
	b := choose(claims, old)
	b.unlisted, b.promoted, b.vacant = time.Time{}, old.promoted, old.vacant
	if b.sameRole(old) {
		return b
	}
	if b.master && old.addr != "" {
		b.promoted = time.Now()
	} else if old.master {
		b.vacant = time.Now()
	}
	c.o.Log.Info("broker found", "broker", name, "addr", b.addr, "master", b.master)
	return b
}

// ownAddr returns the address of a broker name's master, or of a slave while there is no master.
func (c *Cluster) ownAddr(ctx context.Context, name string) (addr string, err error) {
	const reloads = 2 // the first may have begun before the broker registered
	brokers := *c.brokers.Load()
	for i := 0; ; i++ {
		if b, ok := brokers[c.ownName(name)]; ok {
			return b.addr, nil
		}
		if i == reloads {
			return "", resperr.Newf(codec.RespBrokerNotExist, "the name servers know no broker %.128q", name)
		}
		if brokers, err = c.directories.reload(ctx, ""); err != nil {
			return "", err
		}
	}
}

// isMaster reports whether addr is listed as the master of a broker name. A slave may have missed any number of changes.
func (c *Cluster) isMaster(name, addr string) bool {
	return (*c.brokers.Load())[c.ownName(name)].sameRole(broker{addr: addr, master: true})
}

func noMaster(name string) error {
	return resperr.Newf(codec.RespServiceNotAvailable, "broker %s has no master, and its slave may lack recent changes", name)
}

// Home returns the sorted broker names of rocketMQClusterName. Its default stands for the only cluster, whatever its name.
func (c *Cluster) Home(ctx context.Context) ([]string, error) {
	cluster := c.o.Config.Proxy().RocketMQClusterName
	if names := c.brokers.Load().home(cluster); names != nil {
		return names, nil
	}
	brokers, err := c.directories.reload(ctx, "")
	if names := brokers.home(cluster); names != nil || err != nil {
		return names, err
	}
	return nil, resperr.Newf(codec.RespServiceNotAvailable, "no broker of the cluster %s is registered (rocketMQClusterName)",
		cluster)
}

func (d directory) home(cluster string) []string {
	byCluster := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(d)) {
		byCluster[d[name].cluster] = append(byCluster[d[name].cluster], name)
	}
	for name, brokers := range byCluster {
		if name == cluster || len(byCluster) == 1 && cluster == defaultCluster {
			return brokers
		}
	}
	return nil
}

// bestFirst returns the names with those that lack a master later, and the silent ones last.
func (d directory) bestFirst(names []string) []string {
	return slices.SortedStableFunc(slices.Values(names), func(a, b string) int {
		return cmp.Or(trueFirst(!d[a].silent, !d[b].silent), trueFirst(d[a].master, d[b].master))
	})
}

// OnlyBroker returns the broker name if the name servers know exactly one, and otherwise "". Clients may still know
// another; see SoleBroker.
func (c *Cluster) OnlyBroker() string {
	renamed := func(d detour) bool { return d.Active() && d.Source != d.target }
	if brokers := *c.brokers.Load(); len(brokers) == 1 && !c.detours.Load().any(renamed) {
		for name := range brokers {
			return name
		}
	}
	return ""
}

// weight is how much a broker's answer says about the cluster. A broker that lacks something, or has only a default, may
// just be new. Such an answer must not hide that of another broker.
type weight int

const (
	unanswered weight = iota
	lacking           // it has never had the thing
	tentative         // it has the thing, with no settings
	final
)

// askBest asks brokers in turn until an answer is final, and returns the first of the weightiest. Without a final one it
// also returns an error if a broker is away, refuses or has no master, since that one may have the thing. A refusal counts
// more than a failure to reach a broker.
func askBest[V any](c *Cluster, brokers []string, ask func(via *client.Client, name, addr string) (V, weight, error)) (
	best V, most weight, _ error) {
	known := *c.brokers.Load()
	var away, refused error
	for _, name := range known.bestFirst(brokers) {
		if most > unanswered && known[name].silent {
			return best, most, resperr.Newf(codec.RespServiceNotAvailable, "broker %s does not answer", name)
		}
		addr, err := c.ownAddr(c.ctx, name)
		if err != nil {
			away = err
			continue
		} else if !c.isMaster(name, addr) {
			away = noMaster(name)
		}
		switch value, w, err := ask(c.own.For(c.ownName(name)), name, addr); {
		case Code(err) == codec.RespServiceNotAvailable:
			away = err
		case err != nil:
			refused = cmp.Or(refused, err)
		case w == final:
			return value, w, nil
		case w > most:
			best, most = value, w
		}
	}
	if most == unanswered {
		away = cmp.Or(away, errNoBroker)
	}
	return best, most, Refusal(cmp.Or(refused, away))
}

var errNoBroker error = resperr.New(codec.RespServiceNotAvailable, "there is no broker to ask")

// Link is a connection, with the name that the broker at its other end must have.
type Link struct {
	*client.Conn
	Addressee string
}

// Connect returns via's connection to the current address of a broker name.
func (c *Cluster) Connect(ctx context.Context, via *client.Client, name string) (Link, error) {
	addr, addressee, err := c.Locate(ctx, name)
	if err != nil {
		return Link{}, Refusal(err)
	}
	conn, err := via.Conn(ctx, addr)
	return Link{conn, addressee}, Refusal(err)
}

// Record reads the record at a log offset of a broker, with the proxy's rights. It returns nil if there is none, with
// resperr.Expired if the broker says so.
func (c *Cluster) Record(ctx context.Context, broker string, at codec.PhyOffset) (*codec.Record, error) {
	link, err := c.Connect(ctx, c.own, broker)
	if err != nil {
		return nil, err
	}
	req := protocol.NewRequest(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at})
	req.SetBool(protocol.HiddenTooField, true) // a consumer may still hold it
	resp, err := link.Call(ctx, protocol.Addressed(req, link.Addressee))
	if err != nil {
		return nil, Refusal(err)
	}
	if resp.Code == codec.RespSystemBusy || protocol.CauseOf(resp) == protocol.OtherBroker {
		return nil, resperr.New(resp.Code, resp.Remark)
	} else if protocol.CauseOf(resp) == protocol.Expired {
		return nil, resperr.Expired(at)
	}
	if rec, err := codec.ParseRecord(resp.Body, false); err == nil && rec.PhyOffset == at {
		return &rec, nil
	}
	return nil, nil
}

// Brokers returns the number of broker names that the name servers listed last.
func (c *Cluster) Brokers() (n int) {
	for _, b := range *c.brokers.Load() {
		if b.unlisted.IsZero() {
			n++
		}
	}
	return n
}

// Ready returns why the proxy has no broker to pass requests to, or nil. Known brokers outlast a loss of name servers.
func (c *Cluster) Ready() error {
	var failure error
	brokers := *c.brokers.Load()
	for _, name := range slices.Sorted(maps.Keys(brokers)) {
		b := brokers[name]
		h := c.healthOf(name, b.addr)
		if h.failure == nil || min(time.Since(h.served), time.Since(b.vacant), time.Since(b.promoted)) < readyGrace {
			return nil
		}
		failure = cmp.Or(failure, fmt.Errorf("no broker serves this proxy; %s at %s: %w", name, b.addr, h.failure))
	}
	return cmp.Or(failure, c.namesrv.list.Missing(),
		fmt.Errorf("no name server of %s has listed a broker", strings.Join(c.NameServers(), ";")))
}
