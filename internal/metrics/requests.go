package metrics

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/internal/latency"
)

// AddDurations adds h to a histogram whose bounds count in unit. Each bucket of h goes where its middle lies, so a duration
// within 7 % of a bound may count on its other side.
func (f *Family) AddDurations(h *latency.Histogram, unit time.Duration, values ...string) {
	s, low := f.At(values...), time.Duration(0)
	s.Value += float64(h.Sum) / float64(unit)
	for i, n := range h.Buckets {
		high := latency.BucketBound(i)
		at, _ := slices.BinarySearch(f.Bounds, float64(low+high)/2/float64(unit))
		s.Buckets[at] += n
		low = high
	}
}

// RPCLatency adds Java's histogram of requests. The functions name the codes of the protocol.
func (n Node) RPCLatency(protocol string, rec *latency.Recorder, request, response func(code int) string) {
	f := n.With("protocol_type", protocol).Histogram("rocketmq_rpc_latency", "Milliseconds from a request to its response.",
		[]float64{1, 3, 5, 7, 10, 100, 1000, 2000, 3000}, "request_code", "response_code", "is_long_polling", "result").
		In("milliseconds")
	for o, h := range rec.Outcomes() {
		code, result := "", "oneway"
		if o.Response != latency.NoResponse {
			code, result = strings.ToLower(response(int(o.Response))), "success"
		}
		f.AddDurations(h, time.Millisecond, strings.ToLower(request(int(o.Request))), code, strconv.FormatBool(o.Poll), result)
	}
}

// Remoting is RPCLatency for a remoting port.
func (n Node) Remoting(rec *latency.Recorder) {
	n.RPCLatency("remoting", rec, codec.RequestCodeName, codec.ResponseCodeName)
}

// Watermarks adds the lengths of the request queues, by the label processor.
func (n Node) Watermarks() *Family {
	return n.Gauge("rocketmq_processor_watermark", "Requests that wait for a worker.", "processor")
}

// Denials adds the number of requests that access control has refused.
func (n Node) Denials(total int64) {
	n.Counter("skylark_access_denied_total", "Requests that authentication or authorization refused.").Add(total)
}

// Hostname is the id of a node that has no name of its own.
func Hostname() string {
	name, _ := os.Hostname()
	return cmp.Or(name, "localhost")
}
