package config

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"weak"
)

// report gathers problems and locates them in their sources.
type report struct {
	file     *File   // the configuration file; may be nil
	sources  []*File // a later one overrides an earlier one
	bad      Problems
	warnings []Problem
	reasons  reasons
}

// reasons has the strings and errors that messages were made of, by Problem.Msg.
type reasons map[string]any

// reasonsOf has the reasons of each live Problems, by a weak pointer to its first element. Problem cannot gain a field.
var reasonsOf sync.Map

// err returns the problems, of which there must be one.
func (r *report) err() error {
	key := weak.Make(&r.bad[0])
	reasonsOf.Store(key, r.reasons)
	runtime.AddCleanup(&r.bad[0], reasonsOf.Delete, any(key))
	return r.bad
}

// message returns the text of a string or an error, and keeps its message id.
func (r *report) message(reason any) string {
	if r.reasons == nil {
		r.reasons = reasons{}
	}
	msg := fmt.Sprint(reason)
	r.reasons[msg] = reason
	return msg
}

// use appends the sources that are not nil.
func (r *report) use(files ...*File) {
	for _, f := range files {
		if f != nil {
			r.sources = append(r.sources, f)
		}
	}
}

func (r *report) add(key, value string, reason any) {
	r.bad = append(r.bad, r.locate(key, value, r.message(reason)))
}

func (r *report) warn(key, value, msg string) {
	r.warnings = append(r.warnings, r.locate(key, value, msg))
}

func (r *report) locate(key, value, msg string) Problem {
	p := Problem{Key: key, Value: value, Msg: msg}
	if f, e := lastEntry(r.sources, key); f != nil {
		p.File, p.Line = f.Name, e.Line
	} else if r.file != nil {
		p.File = r.file.Name
	}
	return p
}

// lastEntry returns the entry that decides the value of key, or nils. Sources may be nil.
func lastEntry(sources []*File, key string) (*File, *Entry) {
	for _, f := range slices.Backward(sources) {
		if f == nil {
			continue
		}
		for i := len(f.Entries) - 1; i >= 0; i-- {
			if f.Entries[i].Key == key {
				return f, &f.Entries[i]
			}
		}
	}
	return nil, nil
}

// given reports whether a source sets key.
func (r *report) given(key string) bool {
	f, _ := lastEntry(r.sources, key)
	return f != nil
}
