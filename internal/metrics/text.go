package metrics

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// textChunkBytes is how much WriteText gathers for one write.
const textChunkBytes = 64 << 10

// WriteText writes version 0.0.4 of Prometheus's text format.
func (s *Scrape) WriteText(w io.Writer) error {
	var out, labels []byte
	last := ""
	byName := func(a, b *Family) int { return strings.Compare(a.Name, b.Name) }
	for _, f := range slices.SortedStableFunc(slices.Values(s.withUnitNames()), byName) {
		if len(f.Series) > 0 && f.Name != last {
			out, last = fmt.Appendf(out, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", f.Name, f.Help, f.Kind), f.Name
		}
		labels = labels[:0]
		for _, l := range f.Shared {
			labels = appendLabel(labels, l)
		}
		shared, bounds := len(labels), f.boundLabels()
		for i := range f.Series {
			labels = labels[:shared]
			f.EachLabel(&f.Series[i], func(l Label) { labels = appendLabel(labels, l) })
			if out = f.appendSeries(out, &f.Series[i], labels, bounds); len(out) >= textChunkBytes {
				if _, err := w.Write(out); err != nil {
					return err
				}
				out = out[:0]
			}
		}
	}
	_, err := w.Write(out)
	return err
}

// withUnitNames returns the families, and again those to whose name Java's exporter appends the unit. Dashboards use
// both that name and the instrument's own.
func (s *Scrape) withUnitNames() []*Family {
	all := slices.Clone(s.Families)
	spelled := map[string]string{"ms": "milliseconds", "us": "microseconds"}
	for _, f := range s.Families {
		if unit := cmp.Or(spelled[f.Unit], f.Unit); !strings.Contains(f.Name, unit) {
			alias := *f
			alias.Name += "_" + unit
			all = append(all, &alias)
		}
	}
	return all
}

// boundLabels spells the bounds as Java does, with a decimal point, because queries match them as text.
func (f *Family) boundLabels() (labels []string) {
	for _, b := range f.Bounds {
		text := strconv.FormatFloat(b, 'f', -1, 64)
		if !strings.Contains(text, ".") {
			text += ".0"
		}
		labels = append(labels, `,le="`+text+`"`)
	}
	return append(labels, `,le="+Inf"`)
}

func (f *Family) appendSeries(out []byte, s *Series, labels []byte, bounds []string) []byte {
	line := func(suffix, bound string, v float64) {
		out = append(append(append(out, f.Name...), suffix...), '{')
		out = append(append(append(out, labels...), bound...), "} "...)
		out = append(strconv.AppendFloat(out, v, 'f', -1, 64), '\n')
	}
	if f.Kind != Histogram {
		line("", "", s.Value)
		return out
	}
	var count int64
	for i, n := range s.Buckets {
		count += n
		line("_bucket", bounds[i], float64(count))
	}
	line("_sum", "", s.Value)
	line("_count", "", float64(count))
	return out
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func appendLabel(list []byte, l Label) []byte {
	if len(list) > 0 {
		list = append(list, ',')
	}
	list = append(append(list, l.Name...), `="`...)
	return append(append(list, labelEscapes.Replace(l.Value)...), '"')
}
