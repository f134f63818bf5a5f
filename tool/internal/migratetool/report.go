package migratetool

import (
	"fmt"
	"io"
	"strings"

	"skylark/internal/wording"
)

// report is the result of a check.
type report struct {
	Ready       bool     `json:"ready"`
	CarriesOver []string `json:"carriesOver,omitempty"`
	Steps       []step   `json:"steps,omitempty"`
	Notes       []string `json:"notes,omitempty"`
}

// step is something to do before the takeover. Without commands, the problem's text has the remedy.
type step struct {
	Problem  string   `json:"problem"`
	Commands []string `json:"commands,omitempty"`
}

func (r *report) carries(format string, args ...any) {
	r.CarriesOver = append(r.CarriesOver, wording.Countf(format, args...).Error())
}

func (r *report) needs(problem string, commands ...string) {
	r.Steps = append(r.Steps, step{problem, commands})
}

func (r *report) note(text string) { r.Notes = append(r.Notes, text) }

func (r *report) print(w io.Writer) {
	section := func(title string, items []string) {
		if len(items) > 0 {
			fmt.Fprintf(w, "%s:\n  - %s\n\n", title, strings.Join(items, "\n  - "))
		}
	}
	var steps []string
	for _, s := range r.Steps {
		steps = append(steps, strings.Join(append([]string{s.Problem}, s.Commands...), "\n      "))
	}
	section("Carries over", r.CarriesOver)
	section("Needs a step first", steps)
	section("Notes", r.Notes)
	if r.Ready {
		fmt.Fprintln(w, "Ready: `skylark broker` can start with this file once the Java broker has stopped.")
	} else {
		fmt.Fprintln(w, "Not ready. Take the steps, first all that need the running Java broker, and check again.")
	}
}
