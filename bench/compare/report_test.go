package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReportReplacesOnlyItsTable(t *testing.T) {
	docs := t.TempDir()
	page := filepath.Join(docs, "performance.md")
	r := report{brokers: []string{"A", "B", "C"}, method: "Method.",
		rows: []row{{"Send & read", map[string]float64{"A": 0.5, "B": 120}, map[string]float64{"A": 250_400}}}}
	require.NoError(t, os.WriteFile(page, []byte("no marks"), 0o600))
	require.ErrorContains(t, r.write(docs), "lacks the lines")
	require.NoError(t, os.WriteFile(page, []byte("head\n"+beginMark+"old\n"+endMark+"tail\n"), 0o600))
	require.NoError(t, r.write(docs))
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Equal(t, "head\n"+beginMark+r.table()+endMark+"tail\n", string(text))
	require.Contains(t, string(text), "| Send & read | 0.50 (250k) | 120 | |\n")
	require.NoError(t, xml.Unmarshal([]byte(r.chart()), new(struct{})))
}
