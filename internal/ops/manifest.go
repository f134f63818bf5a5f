package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"

	"go.yaml.in/yaml/v3"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// MaxManifestBytes bounds a file of topics and groups.
const MaxManifestBytes = 64 << 20

// Manifest is the file that export writes and apply reads, in YAML or JSON.
type Manifest struct {
	Topics   []TopicSpec   `yaml:"topics"`
	Groups   []GroupSpec   `yaml:"groups"`
	Users    []UserLimits  `yaml:"users,omitempty"`
	Settings []SettingSpec `yaml:"settings,omitempty"`
}

// MarshalJSON uses the keys of the YAML form, so that apply reads both.
func (m *Manifest) MarshalJSON() ([]byte, error) {
	var node yaml.Node
	var plain any
	if err := cmp.Or(node.Encode(m), node.Decode(&plain)); err != nil {
		return nil, err
	}
	return json.Marshal(plain)
}

// metadata is what one broker has.
type metadata struct {
	topics topicTable
	groups groupTable
	static map[string]*body.TopicQueueMappingDetail
	users  limitTable // nil until it is needed
}

func (s *Session) metadata(ctx context.Context, pick Selector) ([]Answer[metadata], error) {
	return Gather(ctx, s, pick, func(b Broker) (m metadata, err error) {
		w, err := Decode[body.TopicConfigAndMappingSerializeWrapper](s.Call(ctx, b, Request(codec.ReqGetAllTopicConfig, nil)))
		if m.topics, m.static = w.TopicConfigTable, w.TopicQueueMappingDetailMap; err == nil {
			m.groups, err = s.groupTable(ctx, b)
		}
		return m, err
	})
}

func staticTopics(answers []Answer[metadata]) map[string]*body.TopicQueueMappingDetail {
	all := map[string]*body.TopicQueueMappingDetail{}
	for _, r := range answers {
		maps.Copy(all, r.Value.static)
	}
	return all
}

// Export describes the users' topics and groups. An entry names its brokers only if they do not all have it alike.
func (s *Session) Export(ctx context.Context, _ *struct{}) (*Manifest, error) {
	answers, err := s.metadata(ctx, s.Readers)
	var topics variants[TopicSpec]
	var groups variants[GroupSpec]
	var users variants[UserLimits]
	static := staticTopics(answers)
	if len(static) > 0 {
		s.warnf("the file leaves out static topics, which mqadmin updateStaticTopic creates: %s", someOf(sortedKeys(static)))
	}
	for _, r := range answers {
		s.exportLimits(ctx, r.Broker, &users)
		for name, c := range r.Value.topics {
			if isUserTopic(r.Broker, name) && static[name] == nil {
				topics.add(r.Broker, topicSpecOf(c))
			}
		}
		for name, c := range r.Value.groups {
			if !insight.IsOwnGroup(name) {
				groups.add(r.Broker, groupSpecOf(c))
			}
		}
	}
	all, _ := s.Readers(ctx)
	some := func(brokers []string) []string {
		if len(brokers) == len(all) {
			return nil
		}
		return brokers
	}
	return &Manifest{topics.list(func(t *TopicSpec, brokers []string) { t.Brokers = some(brokers) }),
		groups.list(func(g *GroupSpec, brokers []string) { g.Brokers = some(brokers) }),
		users.list(func(u *UserLimits, brokers []string) { u.Brokers = some(brokers) }), s.exportSettings(ctx)}, err
}

// ApplyArgs hold the text of a manifest.
type ApplyArgs struct {
	Manifest string `json:"manifest" arg:"FILE"`
}

// maxProblems bounds the errors of a manifest that are reported.
const maxProblems = 20

// Apply creates and changes topics and groups, and deletes none. It checks every entry before it plans anything.
func (s *Session) Apply(ctx context.Context, a *ApplyArgs) (*Plan, error) {
	answers, err := s.metadata(ctx, s.Masters) // first, so that nothing is parsed for a user without rights
	if err == nil && len(answers) == 0 {
		err = errNoBroker
	}
	if err = cmp.Or(err, s.requireComplete()); err != nil {
		return nil, err
	}
	entries, problems := parseManifest(a.Manifest)
	run := application{s: s, plan: &Plan{Steps: []Step{}}, current: map[Broker]metadata{}, seen: map[string]int{},
		static: staticTopics(answers)}
	for _, r := range answers {
		run.current[r.Broker] = r.Value
	}
	for _, e := range entries {
		if len(problems) > maxProblems {
			break
		} else if err := run.add(ctx, e); err != nil {
			problems = append(problems, errorf("line %d: %w", e.line, err))
		}
	}
	if len(problems) > 0 {
		return nil, refuseManifest(problems)
	}
	return run.plan, nil
}

func refuseManifest(problems []error) error {
	if len(problems) > maxProblems {
		problems = append(problems[:maxProblems], errors.New("and more"))
	}
	return Invalidf("nothing was changed, because the file has errors:\n%v", errors.Join(problems...))
}

// application turns the entries of a manifest into a plan.
type application struct {
	s        *Session
	plan     *Plan
	current  map[Broker]metadata
	static   map[string]*body.TopicQueueMappingDetail
	seen     map[string]int      // the line of each name on each broker
	settings []brokerSettings    // nil until they are needed
	names    map[string][]string // see brokerNames
}

func (run *application) add(ctx context.Context, e manifestEntry) error {
	var what *phrase
	var names []string
	var plan func(Broker) error
	switch spec := e.spec.(type) {
	case *TopicSpec:
		what, names = phrasef("topic %s", spec.Name), spec.Brokers
		plan = func(b Broker) error {
			old := run.current[b].topics[spec.Name]
			if old == nil && run.static[spec.Name] != nil {
				return errorf("topic %s is static, and would be an ordinary topic on %s", spec.Name, b.Name)
			}
			return run.s.planTopic(ctx, run.plan, b, spec, old)
		}
	case *GroupSpec:
		what, names = phrasef("group %s", spec.Name), spec.Brokers
		plan = func(b Broker) error { return run.s.planGroup(run.plan, b, spec, run.current[b].groups[spec.Name]) }
	case *SettingSpec:
		return run.addSetting(ctx, e.line, spec)
	case *UserLimits:
		what, names = phrasef("user %s", spec.Name), spec.Brokers
		plan = func(b Broker) error { return run.planLimits(ctx, b, spec) }
	}
	brokers, err := run.s.mastersNamed(names)(ctx)
	if err != nil {
		return err
	}
	for _, b := range brokers {
		if err := run.claim(phrasef("%s on %s", what, b.Name), e.line); err != nil {
			return err
		}
		if err := plan(b); err != nil {
			return err
		}
	}
	return nil
}

func (run *application) claim(place *phrase, line int) error {
	if first, twice := run.seen[place.Error()]; twice {
		return errorf("line %d already has %s", first, place)
	}
	run.seen[place.Error()] = line
	return nil
}
