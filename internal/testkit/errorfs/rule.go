package errorfs

import (
	"cmp"
	"errors"
	"sync/atomic"
)

// ErrInjected is for tests that must tell an injected fault from a real one.
var ErrInjected = errors.New("errorfs: injected fault")

// Rule is an Injector that chooses calls by their kind, path and number.
type Rule struct {
	Ops Kind
	// Path is a pattern in which "*" is any run of characters, slashes too, and "?" any one. If it is empty, every path
	// matches. A rename matches by its old or its new name.
	Path string
	// After lets so many matching calls pass first. Nth, unless 0, chooses only that matching call, counted from 1.
	After, Nth int64
	// Hook, unless nil, runs before a chosen call, which fails with what it returns. It may block.
	Hook Func
	// Err is what a chosen call fails with otherwise. It may be a *Partial.
	Err error

	calls, fired atomic.Int64
}

// Inject implements Injector.
func (r *Rule) Inject(op Op) error {
	if !r.matches(op) {
		return nil
	}
	if n := r.calls.Add(1); n <= r.After || r.Nth != 0 && n != r.Nth {
		return nil
	}
	r.fired.Add(1)
	if r.Hook != nil {
		return cmp.Or(r.Hook(op), r.Err)
	}
	return r.Err
}

// Fired tells how many calls the rule has chosen.
func (r *Rule) Fired() int { return int(r.fired.Load()) }

func (r *Rule) matches(op Op) bool {
	if r.Ops&op.Kind == 0 {
		return false
	}
	return r.Path == "" || matchGlob(r.Path, op.Path) || op.NewPath != "" && matchGlob(r.Path, op.NewPath)
}

// Rules is an Injector of several rules. Each sees every call, also one that an earlier rule makes fail. The first error
// counts.
type Rules []*Rule

// Inject implements Injector.
func (rules Rules) Inject(op Op) (first error) {
	for _, r := range rules {
		first = cmp.Or(first, r.Inject(op))
	}
	return first
}

// matchGlob matches with "*" for any run of bytes and "?" for one. It goes back to the last star only, so
// it takes at most len(pattern)*len(text) steps.
func matchGlob(pattern, text string) bool {
	p, t := 0, 0
	star, resume := -1, 0
	for t < len(text) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star, resume = p, t
			p++
		case p < len(pattern) && (pattern[p] == '?' || pattern[p] == text[t]):
			p++
			t++
		case star >= 0:
			resume++
			p, t = star+1, resume
		default:
			return false
		}
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}
