// Package metrics holds the values of one scrape. The servers keep their own counters and copy them into a Scrape on
// demand, so there is no registry and no cost between scrapes. Package export sends them out. See docs/manual/monitoring.md.
package metrics

import (
	"slices"
	"strings"
)

// Kind is the type of a metric, as Prometheus spells it.
type Kind string

// The kinds.
const (
	Gauge     Kind = "gauge"
	Counter   Kind = "counter"
	Histogram Kind = "histogram"
)

// Label is a name and its value.
type Label struct{ Name, Value string }

// overflow marks the series that stands for all those beyond the limit, as in OpenTelemetry.
var overflow = Label{"otel_metric_overflow", "true"}

// Scrape is the metrics of a process at one time.
type Scrape struct {
	// Limit bounds the series of one family, with the overflow series.
	Limit int
	// Labels go on every series that has no label of the same name.
	Labels   []Label
	Families []*Family
}

// Node adds families that share labels, such as those of one server.
type Node struct {
	scrape *Scrape
	labels []Label
}

// Node begins the metrics of one server.
func (s *Scrape) Node(nodeType, id string) Node {
	return Node{scrape: s}.With("node_type", nodeType).With("node_id", id)
}

// With returns n with one more label.
func (n Node) With(name, value string) Node {
	return Node{n.scrape, append(slices.Clip(n.labels), Label{name, value})}
}

// Family adds a metric whose series differ in the named labels.
func (n Node) Family(kind Kind, name, help string, labels ...string) *Family {
	f := &Family{Kind: kind, Name: name, Help: help, Shared: slices.Clip(n.labels), names: labels, limit: n.scrape.Limit,
		index: map[string]int{}}
	for _, l := range n.scrape.Labels {
		if !slices.Contains(labels, l.Name) && !slices.ContainsFunc(f.Shared, func(o Label) bool { return o.Name == l.Name }) {
			f.Shared = append(f.Shared, l)
		}
	}
	n.scrape.Families = append(n.scrape.Families, f)
	return f
}

// Gauge adds a metric that rises and falls.
func (n Node) Gauge(name, help string, labels ...string) *Family {
	return n.Family(Gauge, name, help, labels...)
}

// Counter adds a sum since the start.
func (n Node) Counter(name, help string, labels ...string) *Family {
	return n.Family(Counter, name, help, labels...)
}

// Histogram adds a distribution with inclusive upper bounds.
func (n Node) Histogram(name, help string, bounds []float64, labels ...string) *Family {
	f := n.Family(Histogram, name, help, labels...)
	f.Bounds = bounds
	return f
}

// Family is one metric of one node. Values that are added under the same labels end in one series.
type Family struct {
	Kind             Kind
	Name, Help, Unit string
	Shared           []Label
	Bounds           []float64
	Series           []Series

	names []string
	limit int
	index map[string]int // by Series.Key
}

// Series is one value or distribution.
type Series struct {
	// Key is the label values, each ended by keyEnd. It is empty in the overflow series.
	Key string
	// Value is the sum, in a histogram.
	Value float64
	// Buckets has one count for each bound and one for the rest. They are not cumulative.
	Buckets []int64
}

// keyEnd does not occur in UTF-8.
const keyEnd = "\xff"

// In sets the unit, as Java declares it.
func (f *Family) In(unit string) *Family {
	f.Unit = unit
	return f
}

// At returns the series with the label values. The pointer is valid until the next call.
func (f *Family) At(values ...string) *Series {
	key := make([]byte, 0, 256)
	for _, v := range values {
		key = append(append(key, strings.ToValidUTF8(v, "\ufffd")...), keyEnd...)
	}
	i, ok := f.index[string(key)]
	if !ok && len(f.Series) >= f.limit-1 {
		key = nil
		i, ok = f.index[""]
	}
	if !ok {
		s := Series{Key: string(key)}
		if f.Kind == Histogram {
			s.Buckets = make([]int64, len(f.Bounds)+1)
		}
		i = len(f.Series)
		f.Series, f.index[s.Key] = append(f.Series, s), i
	}
	return &f.Series[i]
}

// Add adds v to the series with the label values.
func (f *Family) Add(v int64, values ...string) { f.At(values...).Value += float64(v) }

// Max raises a series to v. It suits times, whose sum means nothing.
func (f *Family) Max(v float64, values ...string) {
	s := f.At(values...)
	s.Value = max(s.Value, v)
}

// Flag adds 1 if on, and otherwise 0.
func (f *Family) Flag(on bool, values ...string) {
	if s := f.At(values...); on {
		s.Value++
	}
}

// Overflowed reports whether the family has reached the limit.
func (f *Family) Overflowed() bool {
	_, ok := f.index[""]
	return ok && len(f.names) > 0
}

// EachLabel visits the labels of s, without the shared ones.
func (f *Family) EachLabel(s *Series, visit func(Label)) {
	if s.Key == "" && len(f.names) > 0 {
		visit(overflow)
		return
	}
	rest := s.Key
	for _, name := range f.names {
		l := Label{Name: name}
		l.Value, rest, _ = strings.Cut(rest, keyEnd)
		visit(l)
	}
}
