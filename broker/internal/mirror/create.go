package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
	"skylark/internal/wording"
)

const (
	maxMirrors  = 16
	maxPatterns = 1000
	maxRate     = 1_000_000_000
	maxPopHold  = 24 * time.Hour
	// maxLoginBytes has room for a bundle of authorities.
	maxLoginBytes = 512 << 10
)

var validName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

func checkPatterns(patterns []string) error {
	if len(patterns) > maxPatterns {
		return invalidf("%d patterns of topics, at most %d", len(patterns), maxPatterns)
	}
	for _, p := range patterns {
		if err := codec.ValidateTopic(strings.ReplaceAll(p, "*", "x")); err != nil {
			return invalidf("%.200q is not the name of a topic, with * for any text", p)
		}
	}
	return nil
}

func checkRate(rate int64) error {
	if rate < 0 || rate > maxRate {
		return invalidf("the rate is %d; want 1 to %d messages a second, or 0 for no limit", rate, maxRate)
	}
	return nil
}

func checkChange(c *insight.MirrorChange) error {
	l := cmp.Or(c.Login, &insight.MirrorLogin{})
	switch {
	case !validName.MatchString(c.Name):
		return invalidf("the name %.100q is not 1 to 64 letters, digits, dots, hyphens and underscores", c.Name)
	case (l.AccessKey == "") != (l.SecretKey == ""):
		return invalidf("the source needs both an access key and a secret key, or neither")
	case len(l.AccessKey)+len(l.SecretKey)+len(l.CA)+len(l.Cert)+len(l.Key)+len(l.ServerName) > maxLoginBytes:
		return invalidf("credentials and certificates have more than %d bytes", maxLoginBytes)
	}
	return cmp.Or(checkRate(*cmp.Or(c.Rate, new(int64))), checkPatterns(c.Topics))
}

func checkSpec(s *insight.MirrorSpec) (err error) {
	if s == nil || len(s.From) == 0 || len(strings.Join(s.From, ";")) > 4096 {
		return invalidf("the source's name servers are missing, or have more than 4096 bytes")
	}
	if s.From, err = client.SplitAddrs(strings.Join(s.From, ";")); err != nil {
		return invalidf("the source's name servers: %v", err)
	}
	for _, name := range append(slices.Clone(s.Groups), cmp.Or(s.PullGroup, codec.ToolsConsumerGroup)) {
		if err := codec.ValidateGroup(name); err != nil {
			return invalidf("%v", err)
		}
	}
	switch {
	case len(s.Groups) > 0 && s.RouteToSource:
		return invalidf("--route-to-source must fence the source, which the rights of --groups do not allow")
	case len(s.Groups) > 0 && (len(s.Topics) == 0 || strings.Contains(strings.Join(s.Topics, ""), "*")):
		return invalidf("with --groups the source's topics cannot be listed, so --topics must name each")
	case len(s.Groups)*len(s.Topics) > 10*maxPatterns:
		return invalidf("more than %d pairs of topic and group; use several mirrors", 10*maxPatterns)
	case s.PopHoldMillis < 0 || s.PopHoldMillis > maxPopHold.Milliseconds():
		return invalidf("--pop-hold is not from 0 to %v", maxPopHold)
	}
	return cmp.Or(checkRate(s.Rate), checkPatterns(s.Topics))
}

// sourceOf returns the source that a command names. The caller closes it.
func (svc *Service) sourceOf(c *insight.MirrorChange) (*source, error) {
	if err := checkSpec(c.Spec); err != nil {
		return nil, err
	}
	c.Login = cmp.Or(c.Login, &insight.MirrorLogin{})
	src, err := svc.newSource(*c.Spec, c.Login)
	if err != nil {
		return nil, invalidf("%v", err)
	}
	return src, nil
}

// explore lists the broker names that need a counterpart: those with a matching topic.
func (svc *Service) explore(ctx context.Context, c *insight.MirrorChange) (*insight.MirrorReport, error) {
	src, err := svc.sourceOf(c)
	if err != nil {
		return nil, err
	}
	defer src.close()
	brokers, err := src.brokers(ctx)
	if err != nil {
		return nil, hintAtTLS(err)
	}
	report := &insight.MirrorReport{AllBrokers: slices.Sorted(maps.Keys(brokers))}
	for _, src.spec.Broker = range report.AllBrokers {
		src.master.Store(nil)
		if err := src.locate(ctx); err != nil {
			return nil, err
		}
		catalog, err := src.catalog(ctx)
		if err != nil {
			return nil, explain(err)
		}
		if slices.ContainsFunc(slices.Collect(maps.Keys(catalog.topics)), src.wants) {
			report.Brokers = append(report.Brokers, src.spec.Broker)
		}
	}
	return report, nil
}

// hintAtTLS adds what a server does not say when it hangs up.
func hintAtTLS(err error) error {
	if errors.Is(err, client.ErrClosed) {
		return wording.Errorf("%w; a source that demands TLS needs --source-tls or --source-ca, and perhaps --source-cert", err)
	}
	return err
}

func explain(err error) error {
	if !isRefusal(err) {
		return hintAtTLS(err)
	}
	return invalidf("a right is missing: %v; a mirror lists topics, groups and offsets, unless --topics and --groups name them",
		err)
}

// create checks everything, and then stores the mirror with its first topics.
func (svc *Service) create(ctx context.Context, c *insight.MirrorChange) (*insight.MirrorReport, error) {
	src, err := svc.sourceOf(c)
	if err != nil {
		return nil, err
	}
	defer src.close()
	if c.Covered == nil && src.locate(ctx) == nil { // the survey reports an error
		c.Covered = src.brokerNames
	}
	if old := svc.record(c.Name); old != nil && reflect.DeepEqual(old.Spec, *c.Spec) && !old.Closed {
		if c.Action == insight.CreateMirror && c.Covered != nil && old.Covered != nil {
			err = svc.table.redefine(c.Name, func(d *definition) { d.Covered = c.Covered })
		}
		return &insight.MirrorReport{Topics: old.selected(nil)}, err
	} else if old != nil {
		return nil, invalidf("mirror %s exists with other settings, or is promoted", c.Name)
	}
	if len(svc.table.view.Load().mirrors) >= maxMirrors {
		return nil, invalidf("a broker has at most %d mirrors", maxMirrors)
	}
	a := admission{svc: svc, src: src, name: c.Name, record: &record{}, peers: c.Peers}
	list, report, err := a.check(ctx)
	if err != nil || c.Action == insight.CheckMirror {
		return report, err
	}
	login, err := svc.seal(c.Login)
	if err != nil {
		return nil, err
	}
	d := definition{Spec: *c.Spec, Login: login, Covered: c.Covered}
	var ref referral.Referral
	if d.Spec.RouteToSource {
		ref, d.Fence = src.referralTo(ctx, a.catalog), newFence()
		ref.Version, d.Transport = svc.o.Clock.Millis(), transportOf(c.Login)
	}
	svc.restartPopsIn(list)
	err = svc.table.change(func(v *view, e edit) error {
		d.Number = v.lastNumber%recmark.MaxMirror + 1
		e.put(numberKey, d.Number)
		e.put(definitionKey(c.Name), d)
		if d.Spec.RouteToSource {
			e.put(referralKey(c.Name), ref)
		}
		for topic, before := range a.void {
			if before > v.void[topic] {
				e.put(voidKey(topic), before)
			}
		}
		e.put(progressKey(c.Name), a.progress)
		for _, n := range list {
			if n.refusal == nil {
				n.state.Offsets = svc.offsetsIn(n.name, n.state)
				e.put(topicKey(c.Name, n.name), n.state)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	svc.endForwarding()
	if svc.run(c.Name); d.Spec.RouteToSource {
		err = svc.runner(c.Name).publish()
	}
	return report, err
}

// check examines the source for a new mirror. Dead letters and waiting messages that it cannot read are warnings.
func (a *admission) check(ctx context.Context) (list []newcomer, report *insight.MirrorReport, err error) {
	if a.survey, err = a.svc.survey(ctx, a.src); err != nil {
		return nil, nil, explain(err)
	}
	if id := a.catalog.mirrors.Instance; id == a.svc.instance || id == "" && a.src.addr() == a.svc.o.Self.RouteAddr() {
		return nil, nil, invalidf("the mirror would form a cycle: its source is this broker")
	} else if id != "" && slices.Contains(a.peers, id) {
		return nil, nil, invalidf("the mirror would form a cycle: its source is this cluster")
	}
	report = &insight.MirrorReport{Phrases: wording.Table{}}
	if a.src.spec.RouteToSource {
		if report.Warnings, err = a.checkRoutes(ctx, report.Phrases); err != nil {
			return nil, nil, err
		}
	}
	if err := a.svc.awaitDispatch(ctx); err != nil {
		return nil, nil, err
	}
	if a.src.spec.AcceptDiverged {
		a.acknowledged = sync.OnceValues(func() (offsetTable, error) { return a.readAcknowledged(ctx) })
	}
	if list, err = a.newcomers(ctx, nil); err != nil {
		return nil, nil, err
	}
	report.Warnings = append(report.Warnings, a.svc.omissions(report.Phrases, a.src, a.catalog, a.record)...)
	if reason, err := a.src.whyPopsAreHidden(ctx, a.catalog); err != nil {
		return nil, nil, err
	} else if reason != nil {
		report.Warnings = append(report.Warnings, a.src.popWarning(report.Phrases, reason))
	}
	var problems []error
	for _, n := range list {
		switch {
		case n.refusal == nil && n.state.ordinary():
			report.Topics = append(report.Topics, n.name)
			report.Warnings = append(report.Warnings, a.ownAttributes(report.Phrases, n.name)...)
		case n.refusal != nil && (n.state.ordinary() || codec.IsRetryTopic(n.name)):
			problems = append(problems, wording.Errorf("topic %s: %v", n.name, n.refusal))
		case n.refusal != nil:
			report.Warnings = append(report.Warnings, warning(report.Phrases, n.name, n.refusal))
		}
	}
	if len(problems) > 0 {
		return nil, nil, refuseAll(problems)
	}
	onlyHere, err := a.supersede(ctx, report.Phrases, list)
	report.Warnings = limitWarnings(report.Phrases, append(onlyHere, report.Warnings...))
	return list, report, err
}

// refuseAll lists problems within the limits of limitWarnings.
func refuseAll(problems []error) error {
	if n := len(problems) - maxWarnings; n > 0 {
		problems = append(problems[:maxWarnings], wording.Errorf("and %d more", n))
	}
	for i, problem := range problems {
		problems[i] = wording.Errorf(shortened, problem)
	}
	return invalidf("%v", errors.Join(problems...))
}
