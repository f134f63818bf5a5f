// Package networks reads lists that give each named network an address or a port, as "outside=mq.example.com:30911;vpn=…".
package networks

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"skylark/internal/wording"
)

// Default is the network of a name server's listenPort, and of the addresses that servers use among themselves.
const Default = "default"

// Header fields between Skylark's brokers and name servers. Java's ignore them.
const (
	// ExtAddrs and ExtMasterAddrs carry networkAddrs and masterAddrs in a registration.
	ExtAddrs, ExtMasterAddrs = "skylarkNetworkAddrs", "skylarkMasterAddrs"
	// ExtDirect asks for a route with the registered address of each replica.
	ExtDirect = "skylarkDirect"
)

// Limits of a list. A value has room for the longest host name and a port.
const (
	maxNetworks   = 16
	maxNameBytes  = 32
	maxValueBytes = 260
)

// Parse returns the values of a list by network, or nil for an empty list. check, if not nil, judges each value.
func Parse(list string, check func(value string) error) (values map[string]string, err error) {
	for item := range strings.SplitSeq(list, ";") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		name, value, _ := strings.Cut(item, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch {
		case value == "" || strings.Contains(value, "="):
			return nil, wording.Errorf("%.300q is not network=value; separate networks with a semicolon (;)", item)
		case name == "" || len(name) > maxNameBytes || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "":
			return nil, wording.Errorf("%.64q is no network name: want 1 to %d of a-z, 0-9 and -", name, maxNameBytes)
		case len(value) > maxValueBytes:
			return nil, wording.Errorf("network %s: want a value of at most %d bytes", name, maxValueBytes)
		case values[name] != "":
			return nil, wording.Errorf("network %s is given twice", name)
		case len(values) == maxNetworks:
			return nil, wording.Errorf("want at most %d networks", maxNetworks)
		}
		if check != nil {
			if err := check(value); err != nil {
				return nil, wording.Errorf("network %s: %w", name, err)
			}
		}
		if values == nil {
			values = map[string]string{}
		}
		values[name] = value
	}
	return values, nil
}

// Of is Parse for a list that was checked with the settings.
func Of(list string) map[string]string {
	values, _ := Parse(list, nil)
	return values
}

// IsOwn reports whether ip is an address of this host. If the interfaces cannot be listed, only loopback addresses are.
func IsOwn(ip netip.Addr) bool {
	addrs, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || slices.ContainsFunc(addrs, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr().Unmap() == ip
	})
}
