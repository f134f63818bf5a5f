package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"strings"

	"skylark/bench/internal/runner"
)

const chartWidth = 720

func colour(target string) string {
	peers := map[string]string{rocketMQ: "#e08a2e", kafka: "#5c636b", rust: "#9c4a2f", floor: "#c4c9cf"}
	return cmp.Or(peers[target], "#1769c2")
}

func svg(title string, height int, elements string) string {
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d"
 font-family="sans-serif" font-size="12">
<rect width="100%%" height="100%%" fill="#fff"/>
<text x="12" y="24" font-weight="bold">%s</text>
%s</svg>
`, chartWidth, height, html.EscapeString(title), elements)
}

// chart draws bars of CPU time, each workload on its own scale.
func (t *table) chart(title string) string {
	const left, longest, step = 260, 330, 17
	var b strings.Builder
	y := 44
	for _, r := range t.rows {
		medians, most := map[string]float64{}, 0.0
		for name := range r.samples {
			medians[name] = runner.Median(r.values(name, cpu))
			most = max(most, medians[name])
		}
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", left-10, y+12, html.EscapeString(r.title))
		for _, name := range t.columns {
			if v, ok := medians[name]; ok && name != epoll {
				length := v / most * longest
				fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.0f" height="14" fill="%s"/>`, left, y, length, colour(name))
				fmt.Fprintf(&b, `<text x="%.0f" y="%d">%s %s</text>`+"\n", left+length+6, y+12,
					html.EscapeString(cmp.Or(columnTitles[name], name)), number(v))
				y += step
			}
		}
		y += 12
	}
	return svg(title+", µs for a message of 1 KiB. Each row has its own scale.", y, b.String())
}

// curveChart draws latency over percentile, both on logarithmic axes: without fsync on the left, and with it on the right.
func curveChart(curves []curve) string {
	const top, bottom, width, margin = 64, 300, 270, 64
	low, high := math.Inf(1), math.Inf(-1) // powers of ten of milliseconds
	for _, c := range curves {
		for _, ms := range c.millis() {
			low, high = min(low, math.Floor(math.Log10(ms))), max(high, math.Floor(math.Log10(ms))+1)
		}
	}
	y := func(power float64) float64 { return bottom - (power-low)/(high-low)*(bottom-top) }
	nines := func(i int) float64 { return math.Log10(50 / (100 - percentiles[i])) }
	var b strings.Builder
	for panel, fsync := range []bool{false, true} {
		left := margin + panel*chartWidth/2
		x := func(i int) float64 { return float64(left) + nines(i)/nines(len(percentiles)-1)*width }
		fmt.Fprintf(&b, `<text x="%d" y="%d">%s</text>`+"\n", left, top-12, flushTitle(fsync))
		for power := low; power <= high; power++ {
			fmt.Fprintf(&b, `<path d="M%d %.0fh%d" stroke="#ddd"/><text x="%d" y="%.0f" text-anchor="end">%g ms</text>`+"\n",
				left, y(power), width, left-6, y(power)+4, math.Pow(10, power))
		}
		for i, p := range percentiles {
			fmt.Fprintf(&b, `<text x="%.0f" y="%d" text-anchor="middle">p%g</text>`+"\n", x(i), bottom+18, p)
		}
		legend := left
		for _, c := range curves {
			if c.Fsync != fsync {
				continue
			}
			var points []string
			for i, ms := range c.millis() {
				points = append(points, fmt.Sprintf("%.0f,%.0f", x(i), y(math.Log10(ms))))
			}
			fmt.Fprintf(&b, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`, strings.Join(points, " "),
				colour(c.Target))
			fmt.Fprintf(&b, `<text x="%d" y="%d" fill="%s">━ %s</text>`+"\n", legend, bottom+42, colour(c.Target),
				html.EscapeString(c.Target))
			legend += width / 3
		}
	}
	return svg("Three replicas: time from the producer to the consumer", bottom+56, b.String())
}
