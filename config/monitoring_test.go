package config

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMonitoringMistakesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"httpListenAddr=8082":                  "want host:port",
		"httpListenAddr=http://localhost:8082": "want host:port",
		"httpListenAddr=[::1]:0":               "[] <nil>",
		"metricsLabel=env=prod":                "item 1 is skipped",
		"metricsLabel=1x:y":                    "no name for a label",
		"metricsGrpcExporterHeader=hush":       "=******",
		"metricsExporterType=1":                "nothing is exported",
		"metricsPromExporterPort=1":            "without metricsExporterType=PROM",
		"metricsExporterType=PROM":             "[] <nil>",
	} {
		for name, set := range allSets() {
			f, err := Parse(text, "test")
			require.NoError(t, err)
			require.Contains(t, fmt.Sprint(set.Load(f)), want, name)
		}
	}
}
