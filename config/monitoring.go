package config

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

func checkHTTP(sn snapshot, rep *report) {
	if addr := pick[OwnConfig](sn).HttpListenAddr; addr != "" {
		host, port, _ := net.SplitHostPort(addr)
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || host != "" && CheckAddr(WithPort(host, 1)) != nil {
			rep.add("httpListenAddr", addr, "want host:port, such as 127.0.0.1:8082, or :port for all interfaces")
		}
	}
}

// monitoringPrefixes begin the keys of the HTTP port and of metrics, which a process has once.
var monitoringPrefixes = []string{"http", "tls.http.", "console", "metric"}

// InheritMonitoring takes over the monitoring keys that were given to another server in the same process, which may be
// nil. It returns the keys for which s keeps a different value of its own.
func (s *Set) InheritMonitoring(from *Set) (kept []string) {
	if from == nil {
		return nil
	}
	for obj, f := range from.running.Load().fields {
		own, field := s.running.Load().field(f.key)
		monitors := slices.ContainsFunc(monitoringPrefixes, func(p string) bool { return strings.HasPrefix(f.key, p) })
		switch {
		case !monitors || field == nil || !from.Given(f.key):
		case !s.Given(f.key):
			s.Override(f.key, f.get(obj))
		case field.get(own) != f.get(obj):
			kept = append(kept, f.key)
		}
	}
	return kept
}
