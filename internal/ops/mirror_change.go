package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// mirrorTimeout bounds a request for which a broker asks the source.
const mirrorTimeout = 150 * time.Second

// SourceLogin is how a mirror connects to its source. The command line reads the certificates from files.
type SourceLogin struct {
	AccessKey  string `json:"sourceAccessKey" help:"the user at the source"`
	SecretKey  string `json:"sourceSecretKey" help:"its password; - reads it from standard input"`
	TLS        bool   `json:"sourceTls" help:"use TLS, with the system's authorities"`
	CA         string `json:"sourceCa" help:"PEM file of the source's authority"`
	Cert       string `json:"sourceCert" help:"PEM file of a client certificate"`
	Key        string `json:"sourceKey" help:"PEM file of its key"`
	ServerName string `json:"sourceServerName" help:"the name in the source's certificates"`
	Insecure   bool   `json:"sourceInsecure" help:"use TLS without checking the source's certificates"`
}

// Login gives the command line the fields that it reads from files.
func (l *SourceLogin) Login() *SourceLogin { return l }

func (l *SourceLogin) orNil() *insight.MirrorLogin {
	if *l == (SourceLogin{}) {
		return nil
	}
	return (*insight.MirrorLogin)(l)
}

// CreateMirrorArgs describe a new mirror.
type CreateMirrorArgs struct {
	MirrorArgs
	From           string            `json:"from" help:"addresses at which this cluster's brokers reach the source's name servers"`
	Topics         []string          `json:"topics" help:"topics to copy; * is a wildcard (default all)"`
	Map            map[string]string `json:"map" help:"map broker names as SOURCE=TARGET; SOURCE= leaves that broker out"`
	Rate           int64             `json:"rate" help:"messages a second from each source broker (default no limit)"`
	Groups         []string          `json:"groups" help:"consumer groups whose offsets are copied, if the source allows only consumer requests"`
	PullGroup      string            `json:"pullGroup" help:"the group that the mirror pulls as (default TOOLS_CONSUMER)"`
	PopHold        string            `json:"popHold" default:"15m" help:"delay for copying offsets if the source hides unacknowledged POP messages; 0s if no consumer uses POP or gRPC"`
	AcceptDiverged bool              `json:"acceptDiverged" help:"keep differing messages here and skip the source's at those offsets, if all groups have passed them there"`
	RouteToSource  bool              `json:"routeToSource" help:"send the clients of this cluster to the source until the promotion"`
	CopyUsers      bool              `json:"copyUsers" help:"also create the source's users and policies here, once"`
	SourceLogin
}

func (s *Session) changeMirror(ctx context.Context, b Broker, c insight.MirrorChange) (insight.MirrorReport, error) {
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	req := Request(codec.ReqChangeMirror, nil)
	req.Body, _ = json.Marshal(c) // a plain struct
	report, err := decodeInsight[insight.MirrorReport](s.Call(ctx, b, req))
	if insight.IsUnsupported(err) {
		return report, Invalidf("%v cannot mirror; the target must be a current Skylark", b)
	}
	s.warnOfMirror(b, report.Warnings)
	return report, err
}

func (s *Session) addMirrorStep(p *Plan, b Broker, action string, c insight.MirrorChange) {
	p.add(b.String(), action, func(ctx context.Context) (string, error) {
		_, err := s.changeMirror(ctx, b, c)
		return "", err
	})
}

// CreateMirror has every master check its share before any of them begins.
func (s *Session) CreateMirror(ctx context.Context, a *CreateMirrorArgs) (*Plan, error) {
	from, err := client.SplitAddrs(a.From)
	if err != nil || len(from) == 0 {
		return nil, Invalidf("--from must name the source's name servers, as HOST:PORT;HOST:PORT")
	}
	hold, err := time.ParseDuration(a.PopHold)
	if err != nil {
		return nil, Invalidf("pop-hold %q is not a time such as 15m", a.PopHold)
	}
	masters, err := s.Masters(ctx)
	if err = cmp.Or(err, s.requireComplete()); err != nil {
		return nil, err
	}
	spec := insight.MirrorSpec{From: from, Topics: a.Topics, Groups: a.Groups, PullGroup: a.PullGroup, Rate: a.Rate,
		PopHoldMillis: hold.Milliseconds(), AcceptDiverged: a.AcceptDiverged, RouteToSource: a.RouteToSource}
	c := insight.MirrorChange{Action: insight.ExploreSource, Name: a.Mirror, Spec: &spec, Login: a.orNil()}
	source, err := s.changeMirror(ctx, masters[0], c)
	if err != nil {
		return nil, err
	}
	sources, err := s.pairBrokers(&source, masters, a.Map)
	if err == nil && a.RouteToSource {
		err = checkRoutedNames(&source, masters, sources)
	}
	if err != nil {
		return nil, err
	}
	if c.Peers, err = s.mirrorInstances(ctx, masters, a, sources); err != nil {
		return nil, err
	}
	c.Covered = slices.AppendSeq(slices.Sorted(maps.Values(sources)), maps.Keys(a.Map))
	p, taken := &Plan{}, map[string][]string{} // the masters of each topic
	for _, b := range masters {
		if sources[b.Name] == "" {
			continue
		}
		c.Action, c.Spec = insight.CheckMirror, new(spec)
		c.Spec.Broker = sources[b.Name]
		report, err := s.changeMirror(ctx, b, c)
		if err != nil {
			return nil, errorf("nothing was changed: %w", err)
		}
		for _, topic := range report.Topics {
			taken[topic] = append(taken[topic], b.Name)
		}
		c.Action = insight.CreateMirror
		s.addMirrorStep(p, b, s.textf("mirror %d topics from %s", len(report.Topics), c.Spec.Broker), c)
	}
	if a.CopyUsers {
		if err := s.planUsers(ctx, p, masters, c); err != nil {
			return nil, errorf("nothing was changed: %w", err)
		}
	}
	for _, pattern := range a.Topics {
		matches := func(t string) bool { return insight.Matches([]string{pattern}, t) }
		if !slices.ContainsFunc(slices.Collect(maps.Keys(taken)), matches) {
			s.warnf("no topic of the source matches %s yet", pattern)
		}
	}
	return p, s.refuseStrayTopics(ctx, masters, taken)
}

// mirrorInstances lets each master see a cycle that leads through another one. It refuses a source name that another
// mirror has put into the routes.
func (s *Session) mirrorInstances(ctx context.Context, masters []Broker, a *CreateMirrorArgs, sources map[string]string,
) (instances []string, _ error) {
	for _, b := range masters {
		req := Request(codec.ReqListMirrors, &insight.MirrorHeader{})
		if list, err := decodeInsight[insight.MirrorList](s.Call(ctx, b, req)); err == nil {
			instances = append(instances, list.Instance)
			for _, m := range list.Mirrors {
				if a.RouteToSource && m.Name != a.Mirror && m.Referral != nil &&
					slices.Contains(slices.Collect(maps.Values(sources)), m.Spec.Broker) {
					return nil, Invalidf("the broker names would collide: the mirror %s routes to a %s too", m.Name, m.Spec.Broker)
				}
			}
		} else if !insight.IsUnsupported(err) {
			return nil, err
		}
	}
	return instances, nil
}

// planUsers gives every master the users of the source broker in c.
func (s *Session) planUsers(ctx context.Context, p *Plan, masters []Broker, c insight.MirrorChange) error {
	for _, b := range masters {
		c.Action = insight.CheckUsers
		if _, err := s.changeMirror(ctx, b, c); err != nil {
			return err
		}
		c.Action = insight.CopyUsers
		s.addMirrorStep(p, b, "copy users and policies", c)
	}
	return nil
}

// pairBrokers returns the source's broker name for each one here that has a counterpart.
func (s *Session) pairBrokers(source *insight.MirrorReport, masters []Broker, explicit map[string]string,
) (map[string]string, error) {
	var names, order []string
	for _, b := range masters {
		names = append(names, b.Name)
	}
	for name, target := range explicit {
		if strings.Contains(target, "=") {
			return nil, Invalidf("--map takes one pair; repeat the flag for each broker")
		}
		if !slices.Contains(source.AllBrokers, name) {
			return nil, unknownName("source broker", name, source.AllBrokers)
		}
	}
	sources := map[string]string{}
	for _, name := range source.AllBrokers {
		target, mapped := explicit[name]
		if !mapped {
			target = name
		}
		switch exists := slices.Contains(names, target); {
		case target == "":
		case !exists && (mapped || slices.Contains(source.Brokers, name)):
			return nil, Invalidf("the source broker %s has no counterpart among %s; give one with --map %s=NAME", name,
				strings.Join(names, ", "), name)
		case !exists:
			s.warnf("the source broker %s has no counterpart, so topics that it gets later are not mirrored", name)
		case sources[target] != "":
			return nil, Invalidf("the source brokers %s and %s would share the queues of %s", sources[target], name, target)
		default:
			sources[target], order = name, append(order, target)
		}
	}
	if len(sources) == 0 {
		return nil, Invalidf("no broker of the source %v has a counterpart among %v", source.AllBrokers, names)
	}
	if !slices.IsSorted(order) {
		s.warnf("the map changes the order of the broker names, so producers will send an ordered key to another queue")
	}
	return sources, nil
}

// refuseStrayTopics fails if a topic would be mirrored on some masters, and take other messages on others.
func (s *Session) refuseStrayTopics(ctx context.Context, masters []Broker, taken map[string][]string) error {
	for _, b := range masters {
		table, err := s.topicTable(ctx, b)
		if err != nil {
			return err
		}
		for topic, at := range taken {
			if table[topic] != nil && !slices.Contains(at, b.Name) {
				return Invalidf("topic %s is on %s too, which would not mirror it; delete it there", topic, b.Name)
			}
		}
	}
	return nil
}

// planMirror plans the same change for each master that has the mirror.
func (s *Session) planMirror(ctx context.Context, c insight.MirrorChange) (*Plan, []Answer[*insight.Mirror], error) {
	parts, err := s.mirrorParts(ctx, c.Name, false)
	p := &Plan{}
	for _, r := range parts {
		s.addMirrorStep(p, r.Broker, s.textf("%s mirror %s", c.Action, c.Name), c)
	}
	return p, parts, cmp.Or(err, s.requireComplete())
}

// PauseMirror stops the copying.
func (s *Session) PauseMirror(ctx context.Context, a *MirrorArgs) (*Plan, error) {
	p, _, err := s.planMirror(ctx, insight.MirrorChange{Action: insight.PauseMirror, Name: a.Mirror})
	return p, err
}

// ResumeMirrorArgs name a mirror, and what changes. Any field of the login replaces all of it.
type ResumeMirrorArgs struct {
	MirrorArgs
	Rate *int64 `json:"rate" help:"messages a second from each source broker; 0 for no limit"`
	SourceLogin
}

// ResumeMirror goes on copying. It also changes the rate or login of a mirror that runs.
func (s *Session) ResumeMirror(ctx context.Context, a *ResumeMirrorArgs) (*Plan, error) {
	p, _, err := s.planMirror(ctx, insight.MirrorChange{Action: insight.ResumeMirror, Name: a.Mirror, Rate: a.Rate,
		Login: a.orNil()})
	return p, err
}

// DeleteMirror ends a mirror and keeps its topics. It asks first unless the source has nothing more to give.
func (s *Session) DeleteMirror(ctx context.Context, a *MirrorArgs) (*Plan, error) {
	p, parts, err := s.planMirror(ctx, insight.MirrorChange{Action: insight.DeleteMirror, Name: a.Mirror})
	s.warnOfParts(parts)
	for _, r := range parts {
		if r.Value.Referral.Active() {
			s.warnf("the clients of this cluster will lose their routes to the source; give them its address first")
		}
		if !r.Value.Ended && (!r.Value.SourceIdle || omits(r.Value)) {
			p.Destructive = true
			s.warnf("what is still at the source will not arrive, and topics that are not promoted keep the permission R")
		}
	}
	return p, err
}
