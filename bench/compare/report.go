package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"skylark/bench/internal/runner"
)

// event is something that the kernel counts. Unlike time, counts do not drift with the machine.
type event string

const (
	instructions event = "Instructions"
	systemCalls  event = "System calls"
	switches     event = "Context switches"
)

// table is the result of one part. The first column is compared with the others.
type table struct {
	columns     []string
	rows        []row
	rounds      int
	disturbance runner.Disturbance
}

type row struct {
	title   string
	also    []figure
	samples map[string][]sample // by target and round
	events  map[event]float64   // a message, in the first target
}

func (r *row) values(target string, f figure) (v []float64) {
	for _, s := range r.samples[target] {
		v = append(v, s[f])
	}
	return v
}

var (
	columnTitles = map[string]string{floor: "Lower bound", epoll: "Skylark on epoll", rust: "rocketmq-rust"}
	figureTitles = map[figure]string{rate: "… thousand messages a second", p50: "… median latency, µs"}
	// charts are the files and titles of the parts that have one.
	charts = map[string][2]string{
		"single":   {"cpu.svg", "One broker: CPU"},
		"replicas": {"replicas.svg", "Three replicas: CPU of all three"},
	}
)

func (t *table) write(docs, part string) error {
	fmt.Print(t.markdown())
	err := replaceSection(docs, part, t.markdown())
	if c, ok := charts[part]; ok {
		err = errors.Join(err, os.WriteFile(filepath.Join(docs, c[0]), []byte(t.chart(c[1])), 0o644))
	}
	return err
}

// replaceSection puts text between the two marks of a part in performance.md.
func replaceSection(docs, part, text string) error {
	page := filepath.Join(docs, "performance.md")
	old, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	begin, end := "<!-- make compare: "+part+" -->\n", "<!-- make compare: end -->\n"
	head, rest, _ := strings.Cut(string(old), begin)
	_, tail, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("%s lacks the lines %q and %q", page, begin, end)
	}
	return os.WriteFile(page, []byte(head+begin+text+end+tail), 0o644)
}

func (t *table) markdown() string {
	events := slices.DeleteFunc([]event{instructions, systemCalls, switches}, func(e event) bool {
		return t.rows[0].events[e] == 0
	})
	lines := [][]string{{"CPU, µs a message"}}
	for _, name := range t.columns {
		lines[0] = append(lines[0], cmp.Or(columnTitles[name], name))
	}
	for _, e := range events {
		lines[0] = append(lines[0], string(e))
	}
	for _, r := range t.rows {
		line := t.cells(r, cpu)
		for _, e := range events {
			line = append(line, number(r.events[e]))
		}
		lines = append(lines, line)
		for _, f := range r.also {
			lines = append(lines, append(t.cells(r, f), make([]string, len(events))...))
		}
	}
	return strings.ReplaceAll(runner.Table(1, lines), "  ", " ") +
		fmt.Sprintf("\nMedians of %d rounds on %d cores. %v\n", t.rounds, runtime.NumCPU(), t.disturbance)
}

func (t *table) cells(r row, f figure) []string {
	line := []string{cmp.Or(figureTitles[f], r.title)}
	for i, name := range t.columns {
		cell := ""
		if v := r.values(name, f); len(v) > 0 {
			cell = number(runner.Median(v))
			if i > 0 {
				cell += ratioText(r.values(t.columns[0], f), v)
			}
		}
		line = append(line, cell)
	}
	return line
}

// number writes two digits that count, or a whole number.
func number(v float64) string {
	if v >= 9.95 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%#.2g", v)
}

// ratioText is a divided by b in parentheses, with its confidence interval. It is empty for a single round.
func ratioText(a, b []float64) string {
	if ratio, ok := runner.Paired(a, b); ok {
		return fmt.Sprintf(" (%.2f ±%.0f %%)", ratio.Mean, 100*(ratio.High/ratio.Mean-1))
	}
	return ""
}
