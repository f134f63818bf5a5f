package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
)

// MirrorArgs name a mirror.
type MirrorArgs struct {
	Mirror string `json:"mirror" arg:"MIRROR"`
}

// MirrorPhase sums a mirror up.
type MirrorPhase string

// The phases. That of a cluster is the first that one of its brokers has.
const (
	MirrorInterrupted MirrorPhase = "interrupted"
	MirrorStopped     MirrorPhase = "stopped"
	MirrorPaused      MirrorPhase = "paused"
	MirrorStarting    MirrorPhase = "starting"
	MirrorPromoting   MirrorPhase = "promoting"
	MirrorCopying     MirrorPhase = "copying"
	MirrorDraining    MirrorPhase = "draining"
	MirrorUnproven    MirrorPhase = "unproven"
	MirrorDetached    MirrorPhase = "detached"
	MirrorFinished    MirrorPhase = "finished"
)

var mirrorPhases = []MirrorPhase{MirrorInterrupted, MirrorStopped, MirrorPaused, MirrorStarting, MirrorPromoting,
	MirrorCopying, MirrorDraining, MirrorUnproven, MirrorDetached, MirrorFinished}

var mirrorAdvice = map[MirrorPhase]string{
	MirrorInterrupted: "The mirror cannot go on, and keeps trying. If the source is gone for good, promote by force.",
	MirrorStopped:     "Some queues are not copied. The others go on.",
	MirrorPaused:      "Nothing is copied until the mirror is resumed.",
	MirrorPromoting:   "The topics open here when the last producers have left the source.",
	MirrorCopying:     "Topics are read-only here until they are promoted.",
	MirrorDraining:    "Keep the source running: messages still wait there, or a producer has just used it.",
	MirrorUnproven:    "The source may still have waiting messages or removed queues. Keep it running, and read the warnings.",
	MirrorDetached:    "The source is no longer asked. Delete the mirror when you have noted how far each queue came.",
	MirrorFinished:    "Delete the mirror once the consumers have moved. Then the source may be switched off.",
}

func isOrdinary(t insight.MirrorTopic) bool {
	return t.State != insight.Following && t.State != insight.Held
}

func isOpen(t insight.MirrorTopic) bool {
	return t.State == insight.Promoted || t.State == insight.Detached
}

// omits leaves out dead letters, which RocketMQ 4 makes unreadable by default.
func omits(m *insight.Mirror) bool {
	return slices.ContainsFunc(m.Omitted, func(name string) bool { return !codec.IsDLQTopic(name) })
}

func phaseOf(m *insight.Mirror) MirrorPhase {
	has := func(f func(t insight.MirrorTopic) bool) bool { return slices.ContainsFunc(m.Topics, f) }
	switch {
	case m.Problem != "":
		return MirrorInterrupted
	case omits(m), has(func(t insight.MirrorTopic) bool {
		return slices.ContainsFunc(t.Queues, func(q insight.MirrorQueue) bool { return q.Problem != "" })
	}):
		return MirrorStopped
	case m.Referral.Moving(),
		has(func(t insight.MirrorTopic) bool { return isOrdinary(t) && !isOpen(t) && t.State != insight.Mirrored }):
		return MirrorPromoting
	case m.Ended:
		return MirrorDetached
	case m.Paused:
		return MirrorPaused
	case !m.Connected:
		return MirrorStarting
	case m.Unproven:
		return MirrorUnproven
	case m.SourceIdle:
		return MirrorFinished
	case has(func(t insight.MirrorTopic) bool { return t.State == insight.Mirrored }), !m.Closed && !has(isOpen):
		return MirrorCopying
	}
	return MirrorDraining
}

// MirrorSummary is a row of the list of mirrors.
type MirrorSummary struct {
	Name       string      `json:"name"`
	State      MirrorPhase `json:"state"`
	From       []string    `json:"from"`
	Patterns   []string    `json:"patterns"`
	Lag        int64       `json:"lag"`
	LagSeconds float64     `json:"lagSeconds"`
}

func (sum *MirrorSummary) add(m *insight.Mirror) {
	if phase := phaseOf(m); sum.State == "" || slices.Index(mirrorPhases, phase) < slices.Index(mirrorPhases, sum.State) {
		sum.State = phase
	}
	sum.Name, sum.From, sum.Patterns = m.Name, m.Spec.From, m.Spec.Topics
	if sum.Lag, sum.LagSeconds = sum.Lag+m.Lag, max(sum.LagSeconds, seconds(m.LagMillis)); len(sum.Patterns) == 0 {
		sum.Patterns = []string{"*"}
	}
}

// mirrorLists asks each replica group. Java's have no mirrors.
func (s *Session) mirrorLists(ctx context.Context, h *insight.MirrorHeader) ([]Answer[[]insight.Mirror], error) {
	return Gather(ctx, s, s.Readers, func(b Broker) ([]insight.Mirror, error) {
		list, err := decodeOptional[insight.MirrorList](s.Call(ctx, b, Request(codec.ReqListMirrors, h)))
		for i := range list.Mirrors {
			if b.ID != codec.MasterID {
				list.Mirrors[i].Problem = s.textf("%s has no master", b.Name)
			}
		}
		return list.Mirrors, err
	})
}

// ListMirrors lists the mirrors by name.
func (s *Session) ListMirrors(ctx context.Context, a *ListArgs) (*Page[MirrorSummary], error) {
	answers, err := s.mirrorLists(ctx, &insight.MirrorHeader{})
	byName := map[string]MirrorSummary{}
	for _, r := range answers {
		for _, m := range r.Value {
			if sum := byName[m.Name]; a.matches(m.Name) {
				sum.add(&m)
				byName[m.Name] = sum
			}
		}
	}
	rows := slices.SortedFunc(maps.Values(byName), func(a, b MirrorSummary) int { return cmp.Compare(a.Name, b.Name) })
	return pageOf(*a, rows), err
}

// mirrorParts returns a mirror as each broker has it. There is at least one.
func (s *Session) mirrorParts(ctx context.Context, name string, queues bool) (parts []Answer[*insight.Mirror], err error) {
	answers, err := s.mirrorLists(ctx, &insight.MirrorHeader{Name: name, Queues: queues})
	for _, r := range answers {
		if len(r.Value) > 0 {
			parts = append(parts, Answer[*insight.Mirror]{r.Broker, &r.Value[0]})
		}
	}
	if err != nil || len(parts) > 0 {
		return parts, err
	}
	var names []string
	all, _ := s.ListMirrors(ctx, &ListArgs{}) // only for the hint
	for _, m := range all.Items {
		names = append(names, m.Name)
	}
	return nil, unknownName("mirror", name, names)
}

// MirrorStatusArgs name a mirror to describe.
type MirrorStatusArgs struct {
	MirrorArgs
	Queues bool `json:"queues" help:"list every queue, not only those with a problem"`
}

// MirrorStatus is everything about one mirror.
type MirrorStatus struct {
	MirrorSummary
	Advice string `json:"advice,omitempty"`
	// Waiting counts delayed messages and open transactions at the source, once all topics are promoted.
	Waiting *int64         `json:"waiting,omitempty"`
	Paused  bool           `json:"paused" table:"-"`
	Rate    int64          `json:"rate"`
	Brokers []MirrorBroker `json:"brokers"`
	Topics  []MirrorTopic  `json:"topics"`
	Queues  []MirrorQueue  `json:"queues"`
	// Stragglers are connected to the source, and have not asked this cluster for a route.
	Stragglers []insight.SourceClient `json:"stragglers,omitempty"`
}

// MirrorBroker is the share of one replica group.
type MirrorBroker struct {
	Broker  string      `json:"broker"`
	Source  string      `json:"source"`
	State   MirrorPhase `json:"state"`
	Lag     int64       `json:"lag"`
	Problem string      `json:"problem,omitempty"`
	// Routes says where a mirror with --route-to-source leads the clients.
	Routes referral.Stage `json:"routes,omitempty" table:"optional"`
}

// MirrorTopic is a topic at one replica group.
type MirrorTopic struct {
	Topic      string              `json:"topic"`
	Broker     string              `json:"broker"`
	State      insight.MirrorState `json:"state"`
	Lag        int64               `json:"lag"`
	LagSeconds float64             `json:"lagSeconds"`
}

// MirrorQueue says how far a queue has come, in the source's offsets.
type MirrorQueue struct {
	Topic    string            `json:"topic"`
	Broker   string            `json:"broker"`
	Queue    int32             `json:"queue"`
	CopiedTo codec.QueueOffset `json:"copiedTo"`
	// SourceEnd is the last that was heard, if any.
	SourceEnd   *codec.QueueOffset `json:"sourceEnd,omitempty"`
	LastMessage time.Time          `json:"lastMessage,omitzero"`
	Problem     string             `json:"problem,omitempty"`
}

func mirrorQueues(b Broker, t insight.MirrorTopic) (rows []MirrorQueue) {
	for _, q := range t.Queues {
		row := MirrorQueue{Topic: t.Name, Broker: b.Name, Queue: q.ID, CopiedTo: q.Next, Problem: q.Problem,
			LastMessage: fromMillis(q.LastTime)}
		if q.SourceEnd >= 0 {
			row.SourceEnd = &q.SourceEnd
		}
		if t.State != insight.Held || q.Problem != "" {
			rows = append(rows, row)
		}
	}
	return rows
}

// GetMirror describes a mirror, and says whether its source is still needed.
func (s *Session) GetMirror(ctx context.Context, a *MirrorStatusArgs) (*MirrorStatus, error) {
	parts, err := s.mirrorParts(ctx, a.Mirror, a.Queues)
	if err != nil {
		return nil, err
	}
	return s.describeMirror(ctx, parts), nil
}

func (s *Session) describeMirror(ctx context.Context, parts []Answer[*insight.Mirror]) *MirrorStatus {
	st, waiting := &MirrorStatus{Topics: []MirrorTopic{}, Queues: []MirrorQueue{}}, int64(0)
	warned := s.warnOfParts(parts)
	st.Stragglers, _ = s.stragglers(ctx, parts)
	for _, r := range parts {
		m := r.Value
		st.add(m)
		st.Paused = st.Paused || m.Paused
		st.Rate, waiting = m.Spec.Rate, waiting+m.Waiting
		st.Brokers = append(st.Brokers, MirrorBroker{r.Broker.Name, m.Spec.Broker, phaseOf(m), m.Lag, m.Problem,
			cmp.Or(m.Referral, &referral.Referral{}).Stage})
		for _, t := range m.Topics {
			if st.Queues = append(st.Queues, mirrorQueues(r.Broker, t)...); t.State != insight.Held || t.Lag > 0 {
				st.Topics = append(st.Topics, MirrorTopic{t.Name, r.Broker.Name, t.State, t.Lag, seconds(t.LagMillis)})
			}
		}
	}
	if s.requireComplete() != nil {
		st.State = MirrorInterrupted
	} else if slices.ContainsFunc(parts, func(r Answer[*insight.Mirror]) bool { return r.Broker.ID != codec.MasterID }) {
		st.Advice = "A replica group of this cluster has no master. The mirror goes on when it has one."
	} else if st.Advice = mirrorAdvice[st.State]; st.State == MirrorFinished && warned {
		st.Advice = "The mirror has no more to copy, but the source may have more. Read the warnings before you switch it off."
	}
	if st.State == MirrorDraining || st.State == MirrorFinished {
		st.Waiting = &waiting
	}
	return st
}

// warnOfParts passes on the brokers' warnings, and names the source's brokers that none of them copies. It reports whether
// there was a warning.
func (s *Session) warnOfParts(parts []Answer[*insight.Mirror]) (warned bool) {
	for _, r := range parts {
		s.warnOfMirror(r.Broker, r.Value.Warnings)
		warned = warned || len(r.Value.Warnings) > 0
	}
	left := uncopiedBrokers(parts)
	for _, name := range left {
		s.warnf("the source broker %s is mirrored by none of these brokers", name)
	}
	return warned || len(left) > 0
}

func uncopiedBrokers(parts []Answer[*insight.Mirror]) []string {
	left := map[string]bool{}
	for _, r := range parts {
		for _, name := range r.Value.SourceBrokers {
			left[name] = true
		}
	}
	for _, r := range parts {
		delete(left, r.Value.Spec.Broker)
	}
	return slices.Sorted(maps.Keys(left))
}

func (s *Session) warnOfMirror(b Broker, warnings []string) {
	for _, text := range warnings {
		s.warnf("%s: %s", b.Name, text)
	}
}
