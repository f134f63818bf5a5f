package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// MetricsConfig holds the keys that Java repeats in its broker, controller and proxy. BrokerConfig describes them.
type MetricsConfig struct {
	MetricsExporterType                  MetricsExporterType `prop:"metricsExporterType" def:"DISABLE"`
	MetricsGrpcExporterTarget            string              `prop:"metricsGrpcExporterTarget"`
	MetricsGrpcExporterHeader            string              `prop:"metricsGrpcExporterHeader" is:"secret"`
	MetricsGrpcExporterTrustCertPath     string              `prop:"metricsGrpcExporterTrustCertPath" is:"fixed"`
	MetricGrpcExporterTimeOutInMills     int64               `prop:"metricGrpcExporterTimeOutInMills" def:"3000" is:"1.."`
	MetricGrpcExporterIntervalInMills    int64               `prop:"metricGrpcExporterIntervalInMills" def:"60000" is:"1.."`
	MetricLoggingExporterIntervalInMills int64               `prop:"metricLoggingExporterIntervalInMills" def:"10000" is:"1.."`
	MetricsPromExporterPort              int                 `prop:"metricsPromExporterPort" def:"5557" is:"..65535"`
	MetricsPromExporterHost              string              `prop:"metricsPromExporterHost"`
	MetricsLabel                         string              `prop:"metricsLabel"`
	MetricsInDelta                       bool                `prop:"metricsInDelta"`
	MetricsOtelCardinalityLimit          int                 `prop:"metricsOtelCardinalityLimit" def:"50000" is:"1.."`
}

// Metrics returns the metrics settings of any server.
func (s *Set) Metrics() *MetricsConfig { return s.running.Load().metrics() }

func (sn snapshot) metrics() *MetricsConfig {
	c := withDefaults[MetricsConfig]()
	for _, f := range schemaOf(c).fields {
		if obj, own := sn.field(f.key); own != nil {
			f.set(c, own.get(obj))
		}
	}
	return c
}

// checkMetrics only warns, since Java starts with any of these mistakes.
func checkMetrics(sn snapshot, rep *report) {
	c := sn.metrics()
	if _, err := MetricLabels(c.MetricsLabel); err != nil {
		rep.warn("metricsLabel", c.MetricsLabel, err.Error())
	}
	if _, err := SplitPairs(c.MetricsGrpcExporterHeader); err != nil {
		rep.warn("metricsGrpcExporterHeader", "******", err.Error())
	}
	otlp := c.MetricsExporterType == MetricsOTLPGRPC
	_, secure, err := OTLPTarget(c.MetricsGrpcExporterTarget)
	if otlp && err != nil {
		rep.warn("metricsGrpcExporterTarget", c.MetricsGrpcExporterTarget, "nothing is exported: "+err.Error())
	}
	defaults := snapshot{}.metrics()
	needs := func(key string, holds bool, exporter string) {
		if _, f := (snapshot{c}).field(key); !holds && f.get(c) != f.get(defaults) {
			rep.warn(key, f.shown(c), "has no effect without metricsExporterType="+exporter)
		}
	}
	needs("metricsGrpcExporterTarget", otlp, "OTLP_GRPC")
	needs("metricsGrpcExporterTrustCertPath", otlp && secure, "OTLP_GRPC and a target with TLS")
	needs("metricsInDelta", otlp || c.MetricsExporterType == MetricsLog, "OTLP_GRPC or LOG")
	needs("metricsPromExporterPort", c.MetricsExporterType == MetricsProm, "PROM")
	needs("metricsPromExporterHost", c.MetricsExporterType == MetricsProm, "PROM")
}

// SplitPairs reads "k:v,k:v". It returns the good pairs even with an error, which quotes no text, as that may be secret.
func SplitPairs(list string) (pairs []Entry, err error) {
	for i, item := range strings.Split(list, ",") {
		key, value, ok := strings.Cut(item, ":")
		if key = strings.TrimSpace(key); ok && key != "" {
			pairs = append(pairs, Entry{Key: key, Value: strings.TrimSpace(value)})
		} else if ok || key != "" {
			err = fmt.Errorf("item %d is skipped: want name:value, with commas between the items", i+1)
		}
	}
	return pairs, err
}

// MetricLabels is SplitPairs for metricsLabel. As in Java, dots and hyphens in names become underscores.
func MetricLabels(list string) (labels []Entry, err error) {
	name := regexp.MustCompile(`^_?[a-zA-Z]\w*$`)
	pairs, err := SplitPairs(list)
	for _, p := range pairs {
		p.Key = strings.NewReplacer(".", "_", "-", "_").Replace(p.Key)
		if !name.MatchString(p.Key) ||
			slices.Contains([]string{"le", "otel_metric_overflow", "node_type", "node_id"}, p.Key) {
			err = fmt.Errorf("%q is skipped: it is reserved, or no name for a label", p.Key)
			continue
		}
		labels = append(slices.DeleteFunc(labels, func(l Entry) bool { return l.Key == p.Key }), p)
	}
	return labels, err
}

// OTLPTarget reads metricsGrpcExporterTarget. As in Java, it means TLS unless it begins with http://.
func OTLPTarget(target string) (addr string, secure bool, err error) {
	host, plain := strings.CutPrefix(target, "http://")
	port := 80
	if !plain {
		host, port = strings.TrimPrefix(host, "https://"), 443
	}
	host, _, _ = strings.Cut(host, "/")
	if addr = WithPort(host, port); CheckAddr(addr) != nil {
		return "", false, errors.New("want http://host:port, or https://host:port for TLS")
	}
	return addr, !plain, nil
}
