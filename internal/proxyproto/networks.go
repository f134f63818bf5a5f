package proxyproto

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Networks are those whose hosts may send a header.
type Networks []netip.Prefix

// ParseNetworks reads IP addresses and CIDR networks, separated by commas, semicolons or spaces.
func ParseNetworks(list string) (all Networks, err error) {
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == ';' || r == ' ' }) {
		p, _ := netip.ParsePrefix(text)
		if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" {
			p = netip.PrefixFrom(ip, ip.BitLen())
		}
		if p.Addr().Is4In6() {
			p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
		}
		if !p.IsValid() {
			return nil, fmt.Errorf("%q is neither an IP address nor a network such as 10.0.0.0/24", text)
		}
		all = append(all, p)
	}
	return all, nil
}

// Contains reports whether ip is in one of the networks.
func (n Networks) Contains(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	return slices.ContainsFunc(n, func(p netip.Prefix) bool { return p.Contains(ip) })
}
