//go:build interop && linux

package failover

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A server that needs more than this for the load of the soak test has a leak.
const (
	maxMemoryMiB   = 512
	maxDescriptors = 1000
)

// report is what a soak test has measured.
type report struct {
	rounds           []roundResult
	usage            map[*server][]usage
	diskMiB          map[*host][]int
	deletedMiB       int64 // of the logs of one host
	audits           int
	refusedHandovers int
}

type roundResult struct {
	fault *hostFault
	// The longest pauses for clients of the surviving proxies, and for those that know all proxies.
	sends, deliveries, anySends, anyDeliveries outage
	recovery                                   time.Duration // from the end of the fault until all servers are ready
	tally
}

type outage struct {
	length time.Duration
	lane   *lane
}

func (o outage) String() string { return fmt.Sprintf("%.1f s (%v)", o.length.Seconds(), o.lane) }

func (o *outage) raise(to outage) {
	if to.length > o.length {
		*o = to
	}
}

func (r *roundResult) findOutages(g *ledger, survivors []*host, from time.Time) {
	to := time.Now()
	for l := range g.each {
		sends, deliveries := &r.sends, &r.deliveries
		if l.via == nil {
			sends, deliveries = &r.anySends, &r.anyDeliveries
		} else if !slices.Contains(survivors, l.via) {
			continue
		}
		sends.raise(outage{gap(l.acks, from, to), l})
		if !l.archived {
			deliveries.raise(outage{gap(l.arrivals, from, to), l})
		}
	}
}

// usage is what a process held at one time. Its memory is the private part, without mapped files.
type usage struct {
	at                          time.Time
	pid, memoryMiB, descriptors int
}

// measure notes what each server and volume holds.
func (s *soak) measure() {
	r := &s.report
	if r.usage == nil {
		r.usage, r.diskMiB = map[*server][]usage{}, map[*host][]int{}
	}
	for _, x := range serversOf(s.hosts...) {
		proc := fmt.Sprint("/proc/", x.p.Pid())
		open, err := os.ReadDir(proc + "/fd")
		require.NoError(s.t, err, "%s has ended", x)
		_, rest, _ := strings.Cut(s.read(proc+"/status"), "RssAnon:")
		var kib int
		_, err = fmt.Sscan(rest, &kib)
		require.NoError(s.t, err)
		r.usage[x] = append(r.usage[x], usage{time.Now(), x.p.Pid(), kib >> 10, len(open)})
		assert.LessOrEqual(s.t, kib>>10, maxMemoryMiB, "MiB of %s", x)
		assert.LessOrEqual(s.t, len(open), maxDescriptors, "descriptors of %s", x)
	}
	for _, h := range s.hosts {
		used, _, err := h.disk.usage()
		require.NoError(s.t, err)
		r.diskMiB[h] = append(r.diskMiB[h], int(used>>20))
	}
	r.deletedMiB = 0
	for _, b := range s.hosts[0].brokers {
		r.deletedMiB += s.logOffset(b, "commitLogMinOffset") >> 20
	}
}

// longestLife returns the first and last sample of the process that ran longest, since a restart hides a leak.
func longestLife(samples []usage) (first, last usage) {
	var start usage
	for _, u := range samples {
		if u.pid != start.pid {
			start = u
		}
		if u.at.Sub(start.at) >= last.at.Sub(first.at) {
			first, last = start, u
		}
	}
	return first, last
}

// writeReport logs the report and writes it to -out, also if the test has ended early.
func (s *soak) writeReport(began time.Time) {
	var b strings.Builder
	r, verdict := &s.report, "passed"
	if s.t.Failed() {
		verdict = "FAILED"
	}
	fmt.Fprintf(&b, "# Soak test: %s\n\nSeed %d, tier %v, %v, %d faults, %d audits of a host as master, %d refused handovers. "+
		"Retention deleted %d MiB of log.\n", verdict, *flagSeed, *flagTier, time.Since(began).Round(time.Second),
		len(r.rounds), r.audits, r.refusedHandovers, r.deletedMiB)
	heading(&b, "clients", "acknowledged", "lost", "out of order", "sent twice", "delivered twice")
	for _, kind := range streams {
		t := s.ledger.sum(kind)
		cells := []any{kind.about, t.acked, t.missing, "-", "-", "-"}
		if kind.ordered {
			cells[3] = t.disordered
		}
		if !kind.archived {
			cells[4], cells[5] = t.resent, t.redelivered
		}
		row(&b, cells...)
	}
	r.writeFaults(&b)
	if len(r.diskMiB) == len(s.hosts) {
		r.writeGrowth(&b, s.hosts)
	}
	s.t.Log("\n" + b.String())
	if *flagOut != "" {
		assert.NoError(s.t, os.WriteFile(*flagOut, []byte(b.String()), 0o644))
	}
}

func (r *report) writeFaults(w io.Writer) {
	heading(w, "fault", "rounds", "surviving proxy: no send", "no delivery", "all proxies: no send", "no delivery",
		"ready after", "lost", "out of order", "sent twice", "delivered twice")
	for _, f := range hostFaults {
		n, worst := 0, roundResult{}
		for _, x := range r.rounds {
			if x.fault == f {
				n++
				worst.sends.raise(x.sends)
				worst.deliveries.raise(x.deliveries)
				worst.anySends.raise(x.anySends)
				worst.anyDeliveries.raise(x.anyDeliveries)
				worst.recovery, worst.tally = max(worst.recovery, x.recovery), worst.plus(1, x.tally)
			}
		}
		if n > 0 {
			row(w, f.name, n, worst.sends.length, worst.deliveries.length, worst.anySends.length, worst.anyDeliveries.length,
				worst.recovery, worst.missing, worst.disordered, worst.resent, worst.redelivered)
		}
	}
}

func (r *report) writeGrowth(w io.Writer, hosts []*host) {
	course := func(v []int) string { return fmt.Sprintf("%d, %d, %d", v[0], slices.Max(v), v[len(v)-1]) }
	heading(w, "server", "MiB: first, most, last", "descriptors: first, most, last", "longest life", "MiB gained in it",
		"descriptors gained in it")
	for _, x := range serversOf(hosts...) {
		var memory, descriptors []int
		for _, u := range r.usage[x] {
			memory, descriptors = append(memory, u.memoryMiB), append(descriptors, u.descriptors)
		}
		first, last := longestLife(r.usage[x])
		row(w, x, course(memory), course(descriptors), last.at.Sub(first.at), last.memoryMiB-first.memoryMiB,
			last.descriptors-first.descriptors)
	}
	heading(w, "volume", "MiB: first, most, last")
	for _, h := range hosts {
		row(w, h, course(r.diskMiB[h]))
	}
}

func heading(w io.Writer, names ...any) {
	fmt.Fprintln(w)
	row(w, names...)
	row(w, slices.Repeat([]any{"---"}, len(names))...)
}

func row(w io.Writer, cells ...any) {
	for _, cell := range cells {
		if d, ok := cell.(time.Duration); ok {
			cell = fmt.Sprintf("%.1f s", d.Seconds())
		}
		fmt.Fprintf(w, "| %v ", cell)
	}
	fmt.Fprintln(w, "|")
}
