package main

import (
	"errors"
	"fmt"
	"html"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The table stands between these lines of performance.md.
const beginMark, endMark = "<!-- make compare: begin -->\n", "<!-- make compare: end -->\n"

type report struct {
	rows    []row
	brokers []string
	method  string
}

func (r *report) write(docs string) error {
	page := filepath.Join(docs, "performance.md")
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	head, rest, _ := strings.Cut(string(text), beginMark)
	_, tail, found := strings.Cut(rest, endMark)
	if !found {
		return fmt.Errorf("%s lacks the lines %q and %q", page, beginMark, endMark)
	}
	return errors.Join(os.WriteFile(page, []byte(head+beginMark+r.table()+endMark+tail), 0o644),
		os.WriteFile(filepath.Join(docs, "cpu.svg"), []byte(r.chart()), 0o644))
}

func (r *report) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| Broker CPU, µs a message (messages a second) | %s |\n| --- |%s\n", strings.Join(r.brokers, " | "),
		strings.Repeat(" ---: |", len(r.brokers)))
	for _, row := range r.rows {
		fmt.Fprintf(&b, "| %s |", row.title)
		for _, name := range r.brokers {
			if cpu, ok := row.cpu[name]; ok {
				b.WriteString(" " + micros(cpu))
			}
			if rate := row.rate[name]; rate > 0 {
				fmt.Fprintf(&b, " (%.0fk)", rate/1000)
			}
			b.WriteString(" |")
		}
		b.WriteString("\n")
	}
	return b.String() + "\n" + r.method + "\n"
}

// micros writes two digits that count, or a whole number.
func micros(v float64) string {
	if v >= 10 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%#.2g", v)
}

// chart draws bars of CPU time, each workload on its own scale.
func (r *report) chart() string {
	const width, left, longest, step = 720, 260, 330, 17
	colours := []string{"#1769c2", "#e08a2e", "#8a919a"}
	var b strings.Builder
	y := 44
	for _, row := range r.rows {
		most := slices.Max(slices.Collect(maps.Values(row.cpu)))
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", left-10, y+12, html.EscapeString(row.title))
		for i, name := range r.brokers {
			if cpu, ok := row.cpu[name]; ok {
				length := cpu / most * longest
				fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.0f" height="14" fill="%s"/>`, left, y, length, colours[i])
				fmt.Fprintf(&b, `<text x="%.0f" y="%d">%s %s</text>`+"\n", left+length+6, y+12, name, micros(cpu))
				y += step
			}
		}
		y += 12
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d"
 font-family="sans-serif" font-size="12">
<rect width="100%%" height="100%%" fill="#fff"/>
<text x="12" y="24" font-weight="bold">Broker CPU, µs for a message of 1 KiB. Each row has its own scale.</text>
%s</svg>
`, width, y, &b)
}
