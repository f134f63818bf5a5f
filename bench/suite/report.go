package suite

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/bench/internal/runner"
)

// SchemaVersion is Result.Schema; it grows when a member changes its meaning or goes.
const SchemaVersion = 1

// Result is what a suite measured, and what is needed to do it again.
type Result struct {
	Schema    int         `json:"schema"`
	Started   time.Time   `json:"started"`
	Command   []string    `json:"command"`
	Note      string      `json:"note"`
	Host      Host        `json:"host"`
	Scale     float64     `json:"scale"`
	Rounds    int         `json:"rounds"`
	Targets   []Broker    `json:"targets"`
	Workloads []*Workload `json:"workloads"`
	Micro     []Micro     `json:"micro"`
	Problems  []string    `json:"problems"` // workloads that failed on a target, and what a figure does not mean
}

// Broker is a target as it describes itself.
type Broker struct {
	Name     string   `json:"name"`
	Addr     string   `json:"addr"`
	Version  string   `json:"version"`
	Flush    string   `json:"flush"` // flushDiskType and role; "unknown" if it does not tell
	PID      int      `json:"pid"`   // 0: unknown, and so is its CPU time
	Settings []string `json:"settings"`
	Started  bool     `json:"started"` // by the suite
}

// Workload is a line of the table with what was measured.
type Workload struct {
	Name    string    `json:"name"`
	About   string    `json:"about"`
	Figures []*Figure `json:"figures"`
	// Stolen is the largest share of a round's CPU time that the host of a virtual machine took. A round with more than
	// 3 % is Repeated, twice at most.
	Stolen   float64 `json:"stolen"`
	Repeated int     `json:"repeated"`
}

// Figure is one quantity of a workload, by target.
type Figure struct {
	Name   string               `json:"name"`
	Unit   string               `json:"unit"`
	Better Better               `json:"better"`
	Values map[string][]float64 `json:"values"` // of each round
	Median map[string]float64   `json:"median"`
	// Ratio compares the first target with each other one; above 1 the first is better. Targets whose median is
	// 0, or the first's, have none.
	Ratio map[string]float64 `json:"ratio"`
	// Interval is the 95 % confidence interval of the geometric mean of the rounds' own ratios. It needs two rounds.
	Interval map[string][2]float64 `json:"interval"`
}

func newResult(o *Options, targets []*target, micro []Micro) *Result {
	r := &Result{Schema: SchemaVersion, Started: time.Now().UTC().Truncate(time.Second), Command: orEmpty(o.Args),
		Note: o.Note, Host: hostFacts(), Scale: o.Scale, Rounds: o.Rounds, Workloads: []*Workload{}, Micro: orEmpty(micro),
		Problems: []string{}}
	for _, t := range targets {
		r.Targets = append(r.Targets, Broker{Name: t.name, Addr: t.addr, Version: t.version, Flush: cmp.Or(t.flush, "unknown"),
			PID: t.pid, Settings: orEmpty(t.settings), Started: t.started != nil})
	}
	return r
}

func orEmpty[T any](list []T) []T { return append([]T{}, list...) }

// problem notes what went wrong, once.
func (r *Result) problem(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.Problems, text) {
		r.Problems = append(r.Problems, text)
	}
}

func (r *Result) names() (out []string) {
	for _, t := range r.Targets {
		out = append(out, t.Name)
	}
	return out
}

// add takes over one round of a target.
func (w *Workload) add(target string, values []value) {
	for _, v := range values {
		i := slices.IndexFunc(w.Figures, func(f *Figure) bool { return f.Name == v.name && f.Unit == v.unit })
		if i < 0 {
			i = len(w.Figures)
			w.Figures = append(w.Figures, &Figure{Name: v.name, Unit: v.unit, Better: v.better,
				Values: map[string][]float64{}, Median: map[string]float64{}, Ratio: map[string]float64{},
				Interval: map[string][2]float64{}})
		}
		w.Figures[i].Values[target] = append(w.Figures[i].Values[target], v.v)
	}
}

// settle computes medians and ratios; the first name is what the others are compared with.
func (w *Workload) settle(names []string) {
	w.Figures = orEmpty(w.Figures)
	for _, f := range w.Figures {
		for _, name := range names {
			if v := f.Values[name]; len(v) > 0 {
				f.Median[name] = runner.Median(v)
			}
		}
		for _, name := range names[1:] {
			above, below := names[0], name
			if f.Better == Lower {
				above, below = below, above
			}
			if f.Better == Neutral || f.Median[above] == 0 || f.Median[below] == 0 {
				continue
			}
			f.Ratio[name] = f.Median[above] / f.Median[below]
			if r, ok := runner.Paired(f.Values[above], f.Values[below]); ok {
				f.Interval[name] = [2]float64{r.Low, r.High}
			}
		}
	}
}

// JSON is the result as indented JSON, with a newline.
func (r *Result) JSON() ([]byte, error) {
	b, err := json.MarshalIndent(r, "", "  ")
	return append(b, '\n'), err
}

// number writes a figure with three or four digits that count.
func number(v float64) string {
	switch a := math.Abs(v); {
	case a >= 100:
		return group(strconv.FormatFloat(v, 'f', 0, 64))
	case a >= 10:
		return strconv.FormatFloat(v, 'f', 1, 64)
	case a == 0:
		return "0"
	}
	return strconv.FormatFloat(v, 'f', 2, 64)
}

// group puts a comma before every third digit.
func group(digits string) string {
	sign := ""
	if digits[0] == '-' {
		sign, digits = "-", digits[1:]
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return sign + digits
}

// Markdown writes the result for people.
func (r *Result) Markdown(w io.Writer) error {
	var b strings.Builder
	p := func(format string, args ...any) { fmt.Fprintf(&b, format, args...) }
	p("# Benchmarks, %s\n\n", r.Started.Format("2006-01-02 15:04 UTC"))
	h := r.Host
	p("%s, %d cores, %s of memory, %s %s %s, %s, commit %s; load average at the start %s.\n", h.CPU, h.Cores, h.Memory,
		h.OS, h.Kernel, h.Arch, h.Go, h.Commit, h.LoadAvg)
	if r.Note != "" {
		p("%s\n", r.Note)
	}
	p("\n`%s`\n\n", strings.Join(r.Command, " "))
	if len(r.Workloads) > 0 {
		r.markdownSuite(p)
	}
	if len(r.Problems) > 0 {
		p("## Problems\n\n")
		for _, text := range r.Problems {
			p("- %s\n", strings.ReplaceAll(strings.TrimSpace(text), "\n", " "))
		}
		p("\n")
	}
	if len(r.Micro) > 0 {
		r.markdownMicro(p)
	}
	_, err := io.WriteString(w, strings.TrimRight(b.String(), "\n")+"\n")
	return err
}

func (r *Result) markdownSuite(p func(string, ...any)) {
	p("## Brokers\n\n| name | address | version | flush | settings |\n| --- | --- | --- | --- | --- |\n")
	for _, t := range r.Targets {
		p("| %s | %s | %s | %s | %s |\n", t.Name, t.Addr, t.Version, t.Flush, strings.Join(t.Settings, " "))
	}
	p("\n## Workloads\n\nMedians of %s at scale %g, targets in turns. The load generator shares the machine:\n",
		plural(r.Rounds, "round"), r.Scale)
	p("compare within a row, and trust the CPU time first.")
	names := r.names()
	if len(names) > 1 {
		p(" A ratio is above 1 where %s is better. In brackets: the 95 %% interval from paired rounds.", names[0])
	}
	lines := [][]string{append([]string{"workload", "figure"}, names...)}
	for _, n := range names[1:] {
		lines[0] = append(lines[0], "vs "+n)
	}
	for _, w := range r.Workloads {
		name := w.Name
		for _, f := range w.Figures {
			line := []string{name, f.Name + ", " + f.Unit}
			for _, n := range names {
				line = append(line, cell(f.Median, n, ""))
			}
			for _, n := range names[1:] {
				line = append(line, cell(f.Ratio, n, "×"+f.interval(n)))
			}
			lines, name = append(lines, line), ""
		}
	}
	p("\n\n%s\n", runner.Table(2, lines))
	for _, w := range r.Workloads {
		p("- **%s**: %s. %v\n", w.Name, w.About, runner.Disturbance{Stolen: w.Stolen, Repeated: w.Repeated})
	}
	p("\n")
}

func (f *Figure) interval(name string) string {
	v, ok := f.Interval[name]
	if !ok {
		return ""
	}
	return fmt.Sprintf(" (%s–%s)", number(v[0]), number(v[1]))
}

func cell(values map[string]float64, name, unit string) string {
	v, ok := values[name]
	if !ok {
		return ""
	}
	return number(v) + unit
}

func (r *Result) markdownMicro(p func(string, ...any)) {
	p("## Stages alone\n\n| package | benchmark | ns/op | B/op | allocs/op | more |\n")
	p("| --- | --- | ---: | ---: | ---: | --- |\n")
	for _, m := range r.Micro {
		var more []string
		for _, unit := range slices.Sorted(maps.Keys(m.Figures)) {
			switch unit {
			case "ns/op", "B/op", "allocs/op":
			default:
				more = append(more, number(m.Figures[unit])+" "+unit)
			}
		}
		p("| %s | %s | %s | %s | %s | %s |\n", m.Package, m.Name, cell(m.Figures, "ns/op", ""), cell(m.Figures, "B/op", ""),
			cell(m.Figures, "allocs/op", ""), strings.Join(more, ", "))
	}
	p("\n")
}
