package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skylark/codec"
)

// planner adds the step that brings one broker from a configuration, which may be nil, to a spec.
type planner[S, C any] func(p *Plan, b Broker, spec *S, old *C) error

func planEach[S, C any](s *Session, configs []Answer[*C], spec *S, plan planner[S, C]) (*Plan, error) {
	p := &Plan{Steps: []Step{}}
	for _, r := range configs {
		if err := plan(p, r.Broker, spec, r.Value); err != nil {
			return nil, err
		}
	}
	return p, s.requireComplete()
}

// planCreation can be repeated, but never changes what exists.
func planCreation[S, C any](s *Session, configs []Answer[*C], spec *S, plan planner[S, C]) (*Plan, error) {
	changes, err := planEach(s, present(configs), spec, plan)
	if err != nil {
		return nil, err
	}
	if len(changes.Steps) > 0 {
		return nil, Invalidf("it exists on %s with other settings; use update to %s", changes.Steps[0].Server,
			changes.Steps[0].Action)
	}
	return planEach(s, configs, spec, plan)
}

// planUpdate changes what exists. It warns of the brokers that the user has named and that lack the topic or group.
func planUpdate[S, C any](s *Session, name string, brokers []string, configs []Answer[*C], spec *S, plan planner[S, C],
) (*Plan, error) {
	p, err := planEach(s, configs, spec, plan)
	for _, broker := range brokers {
		if err == nil && !slices.ContainsFunc(configs, func(r Answer[*C]) bool { return r.Broker.Name == broker }) {
			s.warnf("%s does not exist on %s; use create to add it there", name, broker)
		}
	}
	return p, err
}

// mastersNamed selects the masters of some broker names, or with none all.
func (s *Session) mastersNamed(names []string) Selector {
	if len(names) == 0 {
		return s.Masters
	}
	return func(ctx context.Context) (picked []Broker, err error) {
		all, err := s.Brokers(ctx)
		var known []string
		for _, b := range all {
			if b.ID != codec.MasterID {
				continue
			}
			if known = append(known, b.Name); slices.Contains(names, b.Name) {
				picked = append(picked, b)
			}
		}
		for _, name := range names {
			if err == nil && !slices.Contains(known, name) {
				err = unknownName("master", name, known)
			}
		}
		return picked, err
	}
}

// differences describes the fields that are set in after and have another value in before.
func differences[S any](before, after S) string {
	var parts []string
	old := Params(&before)
	for i, p := range Params(&after) {
		if was, is := old[i].String(), p.String(); is != "" && is != was {
			parts = append(parts, fmt.Sprintf("%s %s → %s", p.Name, was, is))
		}
	}
	return strings.Join(parts, ", ")
}
