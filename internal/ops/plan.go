package ops

import (
	"cmp"
	"context"

	"skylark/codec"
)

// Plan is a change that has been checked but not made.
type Plan struct {
	// Destructive plans need the user's confirmation.
	Destructive bool   `json:"destructive"`
	Steps       []Step `json:"steps"`
	// Offsets is the preview of an offset reset.
	Offsets []OffsetChange `json:"offsets,omitempty"`
	// Loss is the preview of a purge or a shorter retention.
	Loss *Loss `json:"loss,omitempty" table:"-"`
	// Queues says how far each queue of a forced promotion has come.
	Queues []MirrorQueue `json:"queues,omitempty"`
	// Sent is the result of a send.
	Sent *Sent `json:"sent,omitempty"`
	// Remains is what a retiring broker still has.
	Remains []Remainder `json:"remains,omitempty"`
	// Question, if set, says why a destructive plan needs confirmation.
	Question string `json:"question,omitempty"`
	// Waiting, if not nil, is told what a long step waits for.
	Waiting func(reason string) `json:"-"`

	shrinks []*shrink // those that drain
}

// Status is how far a step has come.
type Status string

// The statuses.
const (
	Planned    Status = "planned"
	Done       Status = "done"
	StepFailed Status = "failed"
	Skipped    Status = "skipped"
)

// Step is a change at one server.
type Step struct {
	Server string `json:"server"`
	Action string `json:"action"`
	Status Status `json:"status"`
	// Note is the error, or the server's remark.
	Note string `json:"note,omitempty"`

	// needsEarlier skips the step after any failure.
	needsEarlier bool
	// mayFail says that a failure stops no other step, and that run reports it with Session.missing.
	mayFail bool
	run     func(context.Context) (note string, err error)
}

func (p *Plan) add(server, action string, run func(context.Context) (string, error)) *Step {
	p.Steps = append(p.Steps, Step{Server: server, Action: action, Status: Planned, run: run})
	return &p.Steps[len(p.Steps)-1]
}

func (p *Plan) addRequest(s *Session, b Broker, action string, req *codec.Command) *Step {
	return p.add(b.String(), action, func(ctx context.Context) (string, error) {
		resp, err := s.Call(ctx, b, req)
		if err != nil || resp.Remark == "not set any response code" { // Java's remark unless it has another
			return "", err
		}
		return resp.Remark, nil
	})
}

// destructive marks the plan that another function returns.
func destructive(p *Plan, err error) (*Plan, error) {
	if err == nil {
		p.Destructive = true
	}
	return p, err
}

// Run makes the changes in order, and goes on after a step that fails. progress may be nil.
func (p *Plan) Run(ctx context.Context, progress func(done, total int)) error {
	var first error
	var failures []any
	done, excused := 0, 0
	for i := range p.Steps {
		step := &p.Steps[i]
		if ctx.Err() != nil || first != nil && step.needsEarlier {
			step.Status = Skipped
			continue
		}
		if note, err := step.run(ctx); err != nil && step.mayFail {
			step.Status, step.Note = StepFailed, err.Error()
			excused++
		} else if err != nil {
			step.Status, step.Note, first = StepFailed, err.Error(), cmp.Or(first, err)
			failures = append(failures, err)
		} else {
			step.Status, step.Note = Done, note
			done++
		}
		if progress != nil {
			progress(i+1, len(p.Steps))
		}
	}
	if len(failures) > 1 { // the error reads as the first, and carries the ids of all notes
		first = errorf("%[1]w", append([]any{first}, failures...)...)
	}
	switch err := cmp.Or(first, ctx.Err()); {
	case done+excused == len(p.Steps):
		return nil
	case done == 0:
		return err
	default:
		return errorf("only %d of %d steps were done: %w", done, len(p.Steps), err)
	}
}
