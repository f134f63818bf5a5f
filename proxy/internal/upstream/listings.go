package upstream

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/liveness"
	"skylark/internal/shared/referral"
)

// Name servers do not talk to each other. One that a broker cannot reach lists no master or an old one, for up to two
// minutes. So the proxy asks all of them, and merges what they list.

const (
	// stragglerWait is how long the other name servers have once one has answered. A later answer counts in the next round.
	stragglerWait = 200 * time.Millisecond
	// hangTime is how long a name server may owe its listing before it is no longer asked for routes.
	hangTime = time.Second
)

// listing is the brokers that one name server knows. It is never modified.
type listing struct {
	body.ClusterInfo
	versions  map[string]body.DataVersion // of the masters; Java's name servers tell none
	referrals map[string]*referral.Referral
}

// source is the state of one name server.
type source struct {
	listing *listing  // nil if the last request has failed
	asked   time.Time // zero unless a request is in progress
	hung    bool      // a request has timed out, and none has succeeded since
}

func (c *Cluster) fetchListing(addr string) (*listing, error) {
	req, l := codec.NewRequest(codec.ReqGetBrokerClusterInfo), new(listing)
	req.SetBool(liveness.MasterVersions, true)
	resp, err := c.own.Do(c.ctx, addr, req)
	if err == nil {
		err = body.Decode(resp.Body, &l.ClusterInfo)
	}
	if err != nil {
		return nil, err
	}
	if json.Unmarshal([]byte(resp.Get(liveness.MasterVersions)), &l.versions) != nil {
		l.versions = nil
	}
	if text := resp.Get(referral.Field); text != "" {
		if err := json.Unmarshal([]byte(text), &l.referrals); err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(l.referrals, func(_ string, r *referral.Referral) bool { return r == nil })
	maps.DeleteFunc(l.BrokerAddrTable, func(_ string, b *body.BrokerData) bool { return b == nil || len(b.BrokerAddrs) == 0 })
	return l, nil
}

// refreshListings asks each name server that owes no answer. It fails if none answers. It waits for one that has hung
// only until another has answered.
func (c *Cluster) refreshListings(addrs []string) error {
	type result struct {
		awaited bool
		err     error
	}
	n, results, asked, awaited := &c.namesrv, make(chan result, len(addrs)), 0, 0
	n.mu.Lock()
	maps.DeleteFunc(n.sources, func(addr string, _ *source) bool { return !slices.Contains(addrs, addr) })
	for _, addr := range addrs {
		s := cmp.Or(n.sources[addr], new(source))
		if !s.asked.IsZero() {
			continue
		}
		n.sources[addr], s.asked = s, time.Now()
		hung := s.hung
		if asked++; !hung {
			awaited++
		}
		go func() {
			l, err := c.fetchListing(addr)
			n.mu.Lock()
			*s = source{listing: l, hung: err != nil && (hung || time.Since(s.asked) >= hangTime)}
			n.mu.Unlock()
			results <- result{!hung, err}
		}()
	}
	n.mu.Unlock()
	var limit <-chan time.Time
	failure := errNoNameServer
	for range asked {
		select {
		case <-limit:
			return nil
		case r := <-results:
			if r.awaited {
				awaited--
			}
			if failure != nil {
				if failure = r.err; r.err == nil {
					limit = time.After(stragglerWait)
				}
			}
		}
		if failure == nil && awaited == 0 {
			break
		}
	}
	return failure
}

// listings returns the listings of the name servers that answer, by address.
func (n *nameServers) listings() map[string]*listing {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := map[string]*listing{}
	for addr, s := range n.sources {
		if s.listing != nil && (s.asked.IsZero() || time.Since(s.asked) < hangTime) {
			all[addr] = s.listing
		}
	}
	return all
}

// claim is a member that some name servers list as the first of a broker name.
type claim struct {
	broker
	votes int
}

// claims returns the claims for each broker name.
func claims(listings map[string]*listing) map[string][]claim {
	all := map[string][]claim{}
	for _, l := range listings {
		for name, data := range l.BrokerAddrTable {
			id := slices.Min(slices.Collect(maps.Keys(data.BrokerAddrs)))
			b := broker{cluster: data.Cluster, addr: data.BrokerAddrs[id], master: id == codec.MasterID}
			i := slices.IndexFunc(all[name], func(c claim) bool { return c.sameRole(b) })
			if i < 0 {
				i, all[name] = len(all[name]), append(all[name], claim{broker: b})
			}
			c := &all[name][i]
			c.votes++
			c.epoch, c.replicated = max(c.epoch, l.versions[name].StateVersion), c.replicated || len(data.BrokerAddrs) > 1
		}
	}
	return all
}

// choose prefers a master, then the newest epoch, a broker that answers, the most name servers, and the broker in use.
func choose(claims []claim, current broker) broker {
	epochsKnown := !slices.ContainsFunc(claims, func(c claim) bool { return c.master && c.epoch == 0 })
	slices.SortFunc(claims, func(a, b claim) int {
		return cmp.Or(trueFirst(a.master, b.master), trueFirst(epochsKnown && a.epoch > b.epoch, epochsKnown && b.epoch > a.epoch),
			trueFirst(!a.silent, !b.silent), cmp.Compare(b.votes, a.votes), trueFirst(a.sameRole(current), b.sameRole(current)),
			cmp.Compare(a.addr, b.addr))
	})
	if i := slices.IndexFunc(claims, func(c claim) bool { return !c.master && !c.silent }); i >= 0 && claims[0].silent {
		return claims[i].broker // a name server has seen the master go
	}
	return claims[0].broker
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// rank returns the name servers that have a listing, first those that are up to date for the most broker names.
func rank(addrs []string, listings map[string]*listing, d directory) []string {
	outdated := map[string]int{}
	for name, b := range d {
		var newest int64
		agrees := func(l *listing) bool {
			data := l.BrokerAddrTable[name]
			return data != nil && (data.MasterAddr() == b.addr || !b.master && data.MasterAddr() == "")
		}
		for _, l := range listings {
			if agrees(l) {
				newest = max(newest, l.versions[name].Timestamp)
			}
		}
		for addr, l := range listings {
			if !agrees(l) || l.versions[name].Timestamp < newest {
				outdated[addr]++
			}
		}
	}
	ranked := slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool { return listings[addr] == nil })
	slices.SortStableFunc(ranked, func(a, b string) int { return cmp.Compare(outdated[a], outdated[b]) })
	return ranked
}
