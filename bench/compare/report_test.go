package main

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/bench"
)

func writePage(t *testing.T, text string) (docs string, read func(name string) string) {
	docs = t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(docs, "performance.md"), []byte(text), 0o600))
	return docs, func(name string) string {
		text, err := os.ReadFile(filepath.Join(docs, name))
		require.NoError(t, err)
		return string(text)
	}
}

func section(part, text string) string {
	return "<!-- make compare: " + part + " -->\n" + text + "<!-- make compare: end -->\n"
}

func TestTableReplacesOnlyItsSection(t *testing.T) {
	tab := table{columns: []string{"Skylark", kafka, floor}, rounds: 2, rows: []row{{title: "Send & read",
		also: []figure{rate}, events: map[event]float64{switches: 0.25},
		samples: map[string][]sample{"Skylark": {{1, 250}, {3, 250}}, floor: {{0.5, 500}, {1.5, 500}}}}}}
	docs, read := writePage(t, section("flush", "a\n")+section("single", "old\n")+section("latency", "b\n"))
	require.ErrorContains(t, tab.write(docs, "replicas"), "lacks the lines")
	require.NoError(t, tab.write(docs, "single"))
	require.Equal(t, section("flush", "a\n")+section("single", tab.markdown())+section("latency", "b\n"),
		read("performance.md"))
	require.Contains(t, tab.markdown(), `| CPU, µs a message | Skylark | Kafka | Lower bound | Context switches |
| --- | ---: | ---: | ---: | ---: |
| Send & read | 2.0 | | 1.0 (2.00 ±0 %) | 0.25 |
| … thousand messages a second | 250 | | 500 (0.50 ±0 %) | |
`)
	require.NoError(t, xml.Unmarshal([]byte(read("cpu.svg")), new(struct{})))
}

func TestCurvesAreDrawn(t *testing.T) {
	docs, read := writePage(t, section("latency", ""))
	s := settings{docs: docs, curves: filepath.Join(docs, "curves")}
	line, err := json.Marshal(curve{Target: kafka, Fsync: true, Seconds: 300,
		Latency: bench.Latency{P50: 100, P90: 1000, P99: 1000, P999: 10_000, P9999: 100_000}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.curves, line, 0o600))
	require.NoError(t, s.drawCurves())
	require.Contains(t, read("performance.md"), "| Kafka with fsync | 0.10 | 1.0 | 1.0 | 10 | 100 |\n")
	require.Contains(t, read("latency.svg"), `points="424,300 475,241 548,241 621,182 694,123"`)
	require.NoError(t, xml.Unmarshal([]byte(read("latency.svg")), new(struct{})))
}

func TestOrderTableJoinsTheRunsOfBothSystems(t *testing.T) {
	docs, read := writePage(t, section("order", ""))
	s := settings{docs: docs, orderRows: filepath.Join(docs, "rows")}
	require.ErrorIs(t, s.writeOrderTable(), os.ErrNotExist)
	require.NoError(t, appendResult(s.orderRows, orderRow{"Skylark", []float64{300, 600}, []float64{10, 10}}))
	require.NoError(t, appendResult(s.orderRows, orderRow{rocketMQ, []float64{100, 200}, []float64{40, 40}}))
	require.NoError(t, s.writeOrderTable())
	require.Contains(t, read("performance.md"), "| Skylark | 450 | 10 |\n| RocketMQ | 150 (3.00 ±0 %) | 40 (0.25 ±0 %) |\n")
}

func TestDocsHaveEverySection(t *testing.T) {
	text, err := os.ReadFile("../../docs/manual/performance.md")
	require.NoError(t, err)
	docs, _ := writePage(t, string(text))
	require.NoError(t, replaceSection(docs, "latency", ""))
	for part := range tables {
		require.NoError(t, replaceSection(docs, part, ""))
	}
}
