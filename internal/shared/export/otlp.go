package export

import (
	"fmt"
	"maps"
	"slices"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"

	"skylark/internal/metrics"
)

// batchPoints keeps a request, which has fewer than twice as many points, below the 4 MiB that collectors accept.
const batchPoints = 1500

type seriesID struct{ family, key string }

// sentSeries is the total that the collector has confirmed. Times are nanoseconds since 1970.
type sentSeries struct {
	metrics.Series
	at uint64
}

// encoder turns scrapes into OTLP requests.
type encoder struct {
	instance string
	delta    bool
	started  uint64
	sent     map[seriesID]sentSeries // only for deltas
}

// export sends a scrape in batches. The deltas of a batch that fails are part of the next export.
func (e *encoder) export(s *metrics.Scrape, now uint64, send func(*collectorpb.ExportMetricsServiceRequest) error) error {
	var batch []*metricspb.Metric
	pending, points := map[seriesID]sentSeries{}, 0
	flush := func() error {
		err := send(&collectorpb.ExportMetricsServiceRequest{ResourceMetrics: []*metricspb.ResourceMetrics{{
			Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
				attribute(metrics.Label{Name: "service.name", Value: "skylark"}),
				attribute(metrics.Label{Name: "service.instance.id", Value: e.instance})}},
			ScopeMetrics: []*metricspb.ScopeMetrics{{Scope: &commonpb.InstrumentationScope{Name: "skylark"}, Metrics: batch}},
		}}})
		if err == nil {
			maps.Copy(e.sent, pending)
		}
		clear(pending)
		batch, points = nil, 0
		return err
	}
	for _, f := range s.Families {
		for series := range slices.Chunk(f.Series, batchPoints) {
			if points >= batchPoints {
				if err := flush(); err != nil {
					return err
				}
			}
			batch, points = append(batch, e.metric(f, series, now, pending)), points+len(series)
		}
	}
	err := flush()
	if err == nil {
		maps.DeleteFunc(e.sent, func(_ seriesID, s sentSeries) bool { return s.at != now })
	}
	return err
}

func (e *encoder) metric(f *metrics.Family, series []metrics.Series, now uint64, pending map[seriesID]sentSeries,
) *metricspb.Metric {
	var numbers []*metricspb.NumberDataPoint
	var histograms []*metricspb.HistogramDataPoint
	var shared []*commonpb.KeyValue
	for _, l := range f.Shared {
		shared = append(shared, attribute(l))
	}
	family := fmt.Sprint(f.Name, f.Shared)
	for _, s := range series {
		attributes, since := slices.Clip(shared), e.started
		f.EachLabel(&s, func(l metrics.Label) { attributes = append(attributes, attribute(l)) })
		if id := (seriesID{family, s.Key}); e.delta && f.Kind != metrics.Gauge {
			pending[id] = sentSeries{s, now}
			if before, ok := e.sent[id]; ok {
				s, since = subtract(s, before.Series), before.at
			}
		}
		if f.Kind != metrics.Histogram {
			numbers = append(numbers, &metricspb.NumberDataPoint{Attributes: attributes, StartTimeUnixNano: since,
				TimeUnixNano: now, Value: &metricspb.NumberDataPoint_AsDouble{AsDouble: s.Value}})
			continue
		}
		p := &metricspb.HistogramDataPoint{Attributes: attributes, StartTimeUnixNano: since, TimeUnixNano: now,
			Sum: &s.Value, ExplicitBounds: f.Bounds}
		for _, n := range s.Buckets {
			p.BucketCounts, p.Count = append(p.BucketCounts, uint64(n)), p.Count+uint64(n)
		}
		histograms = append(histograms, p)
	}
	m := &metricspb.Metric{Name: f.Name, Description: f.Help, Unit: f.Unit}
	span := metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE
	if e.delta {
		span = metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	}
	switch f.Kind {
	case metrics.Gauge:
		m.Data = &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{DataPoints: numbers}}
	case metrics.Counter:
		m.Data = &metricspb.Metric_Sum{Sum: &metricspb.Sum{DataPoints: numbers, AggregationTemporality: span, IsMonotonic: true}}
	case metrics.Histogram:
		m.Data = &metricspb.Metric_Histogram{Histogram: &metricspb.Histogram{DataPoints: histograms, AggregationTemporality: span}}
	}
	return m
}

// subtract returns what now has gained. A series that fell has begun again, as that of a topic that was created anew.
func subtract(now, before metrics.Series) metrics.Series {
	gain := metrics.Series{Value: now.Value - before.Value}
	for i, n := range now.Buckets {
		gain.Buckets = append(gain.Buckets, n-before.Buckets[i])
	}
	if gain.Value < 0 || slices.ContainsFunc(gain.Buckets, func(n int64) bool { return n < 0 }) {
		return now
	}
	return gain
}

// attribute gives a label the type that it has in Java.
func attribute(l metrics.Label) *commonpb.KeyValue {
	kv := &commonpb.KeyValue{Key: l.Name,
		Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: l.Value}}}
	switch l.Name {
	case "is_retry", "is_system", "is_long_polling":
		kv.Value.Value = &commonpb.AnyValue_BoolValue{BoolValue: l.Value == "true"}
	}
	return kv
}
