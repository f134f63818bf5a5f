package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/referral"
	"skylark/internal/wording"
)

const (
	// publishInterval is how soon a name server gets a referral that it has missed.
	publishInterval = 2 * time.Second
	// nameServerTimeout keeps one that hangs from delaying a switch.
	nameServerTimeout = 500 * time.Millisecond
)

// routed returns the mirror with --route-to-source, or nil. A broker has at most one.
func (svc *Service) routed() (name string, _ *record) {
	v := svc.table.view.Load()
	return v.routed, v.mirrors[v.routed]
}

// Refers reports whether a mirror routes to its source, or has done so. It takes no lock.
func (svc *Service) Refers() bool { return svc.table.view.Load().routed != "" }

// Stage returns that of the mirror which routes to its source, or "".
func (svc *Service) Stage() referral.Stage {
	if _, rec := svc.routed(); rec != nil {
		return rec.referral.Stage
	}
	return ""
}

// checkRoutes refuses routes that would form a loop, or in which one broker name would stand for two brokers.
func (a *admission) checkRoutes(ctx context.Context, ids wording.Table) (warnings []string, _ error) {
	o, source := &a.svc.o, a.src.spec.Broker
	if other, rec := a.svc.routed(); rec != nil {
		return nil, invalidf("the mirror %s already routes the clients of this broker", other)
	}
	for _, m := range a.catalog.mirrors.Mirrors {
		if m.Referral.Active() {
			return nil, invalidf("the routes would form a loop or a chain: the source's mirror %s routes to its own source", m.Name)
		}
	}
	if name := a.src.outsider(a.catalog); name != "" {
		return nil, invalidf("a whole broker is switched at once, so --topics must include %s, which is on %s too", name, source)
	}
	if source == o.Config.Broker().BrokerName {
		for _, name := range slices.Sorted(maps.Keys(o.Topics.Wrapper().TopicConfigTable)) {
			if a.src.isOrdinary(name) && !o.Topics.IsSystem(name) && a.catalog.topics[name] == nil {
				return nil, invalidf("the broker names would collide: %s has the topic %s only here, and clients keep one address "+
					"for each name; delete that topic, or use a broker of another name with --map", source, name)
			}
		}
	} else {
		warnings = append(warnings, "broadcasting consumers keep their offsets by broker name, so with --map they get all "+
			"stored messages again")
	}
	if _, err := a.svc.tellNameServers(ctx, codec.ReqFindRouteQueries, nil, []byte("[]")); err != nil {
		return nil, invalidf("all name servers here must be up, and of this release: %v", err)
	}
	more, err := a.svc.checkFence(ctx, a.src, a.catalog)
	if warnings = append(warnings, more...); err != nil {
		warnings = append(warnings, ids.Sprintf("%v", err))
	}
	own := o.Access.Credentials()
	login := *a.src.login
	login.AccessKey, login.SecretKey = own.AccessKey, own.SecretKey
	asProxy, err := a.svc.newSource(a.src.spec, &login)
	if err != nil {
		return nil, err
	}
	defer asProxy.close()
	asProxy.master.Store(a.src.master.Load())
	if _, err := asProxy.do(ctx, codec.ReqGetBrokerConfig, nil); err != nil {
		warnings = append(warnings, ids.Sprintf("proxies here sign with innerClientAuthenticationCredentials; make that user a "+
			"super user at the source before their clients come: %v", err))
	}
	return warnings, nil
}

// outsider returns an ordinary topic of the source that the patterns leave out, or "".
func (s *source) outsider(c *catalog) string {
	for _, name := range slices.Sorted(maps.Keys(c.topics)) {
		if s.isOrdinary(name) && !s.wants(name) {
			return name
		}
	}
	return ""
}

// referralTo describes the source's routes. One of them is fetched, because a drain shows only at its name servers.
func (s *source) referralTo(ctx context.Context, c *catalog) referral.Referral {
	b := s.master.Load()
	ref := referral.Referral{Stage: referral.AtSource, Source: b.BrokerName, Cluster: b.Cluster, Addrs: b.BrokerAddrs,
		Topics: map[string]referral.Queues{}}
	if route, err := s.namesrv.Route(ctx, codec.SelfTestTopic); err == nil { // every broker has it
		s.drained = slices.ContainsFunc(route.QueueDatas, func(q *body.QueueData) bool {
			return q != nil && q.BrokerName == b.BrokerName && q.Perm&codec.PermWrite == 0
		})
	}
	denied := s.traits.denied
	if s.drained {
		denied |= codec.PermWrite
	}
	for name, t := range c.topics {
		if c.static[name] == nil {
			ref.Topics[name] = referral.Queues{Read: t.ReadQueueNums, Write: t.WriteQueueNums, Perm: t.Perm &^ denied,
				SysFlag: t.TopicSysFlag}
		}
	}
	return ref
}

// followRoutes keeps the referral equal to the source's routes. During a switch only the addresses follow.
func (r *runner) followRoutes(s *survey) error {
	if !r.record().referral.Active() {
		return nil
	}
	wanted := r.src.referralTo(r.ctx, s.catalog)
	return r.refer(func(ref *referral.Referral) {
		if ref.Addrs = wanted.Addrs; ref.Stage == referral.AtSource {
			ref.Topics = wanted.Topics
		}
	})
}

// refer changes the referral, and publishes that.
func (r *runner) refer(change func(*referral.Referral)) error {
	changed := false
	if err := r.svc.table.change(func(v *view, e edit) error {
		ref := *v.mirrors[r.name].referral
		if change(&ref); !reflect.DeepEqual(&ref, v.mirrors[r.name].referral) {
			ref.Version, changed = max(ref.Version+1, r.svc.o.Clock.Millis()), true
			e.put(referralKey(r.name), ref)
		}
		return nil
	}); err != nil || !changed {
		return err
	}
	return r.publish()
}

// publish gives the referral to the name servers, once the replicas have it. It succeeds if one of them takes it.
func (r *runner) publish() error {
	ref := r.record().referral
	if r.confirmedReferral.Load() != ref.Version {
		if err := r.svc.o.Commit(); err != nil {
			return err
		}
		r.confirmedReferral.Store(ref.Version)
	}
	data, _ := json.Marshal(ref) // a plain struct
	return r.svc.sendReferral(r.ctx, data)
}

func (svc *Service) sendReferral(ctx context.Context, data []byte) error {
	h := &referral.Header{BrokerName: svc.o.Config.Broker().BrokerName, BrokerAddr: svc.o.Self.RouteAddr()}
	if answers, err := svc.tellNameServers(ctx, codec.ReqReferRoutes, h, data); len(answers) == 0 {
		return wording.Errorf("no name server here takes the routes: %w", err)
	}
	return nil
}

// keepPublishing needs no source, so its last routes stay in force while it is unreachable.
func (r *runner) keepPublishing() {
	for on := true; on; on = r.svc.sleep(r.ctx, publishInterval, nil) {
		if err := r.publish(); err != nil {
			r.log.Debug("the routes to the source are not renewed", "error", err)
		}
	}
}

// tellNameServers makes a request of all name servers of this cluster. It returns their answers and their errors.
func (svc *Service) tellNameServers(ctx context.Context, code int, header any, data []byte) ([]*codec.Command, error) {
	addrs := svc.o.Registrar.Servers()
	if len(addrs) == 0 {
		return nil, errors.New("this broker has no name server")
	}
	ctx, cancel := context.WithTimeout(ctx, nameServerTimeout+time.Duration(len(data))*time.Microsecond)
	defer cancel()
	answers, errs := make([]*codec.Command, len(addrs)), make([]error, len(addrs))
	err := each(ctx, addrs, func(i int, addr string) error {
		if resp, err := svc.o.Registrar.Client().Do(ctx, addr, newRequest(code, header, data)); err != nil {
			errs[i] = wording.Errorf("%s: %w", addr, err)
		} else {
			answers[i] = resp
		}
		return nil
	})
	return slices.DeleteFunc(answers, func(resp *codec.Command) bool { return resp == nil }), errors.Join(append(errs, err)...)
}
