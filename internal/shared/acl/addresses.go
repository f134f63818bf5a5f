package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Addresses is an address list of ACL 1.0. The zero value contains nothing.
type Addresses []addressPattern

// addressPattern has a range for each of the 4 bytes of an IPv4 address or the 8 groups of an IPv6 address. An empty pattern
// matches every address.
type addressPattern []struct{ low, high uint64 }

// ParseAddresses parses "*", "10.0.0.1,10.0.0.2", "10.0.0.{1,2}", "10.0.1-9.*" and the same forms for IPv6.
func ParseAddresses(text string) (list Addresses, err error) {
	switch text = strings.TrimSpace(text); text {
	case "":
		return nil, nil
	case "*", "*.*.*.*", "*:*:*:*:*:*:*:*":
		return Addresses{nil}, nil
	}
	prefix, items := "", text
	if before, set, ok := strings.Cut(text, "{"); ok && strings.HasSuffix(set, "}") {
		prefix, items = before, set[:len(set)-1]
	}
	for item := range strings.SplitSeq(items, ",") {
		p, ok := parsePattern(prefix + strings.TrimSpace(item))
		if !ok {
			return nil, fmt.Errorf("%q is not an address pattern", text)
		}
		list = append(list, p)
	}
	return list, nil
}

func parsePattern(text string) (addressPattern, bool) {
	parts, count, base, bits := strings.Split(text, "."), 4, 10, 8
	if strings.Contains(text, ":") {
		parts, count, base, bits = strings.Split(text, ":"), 8, 16, 16
		if before, after, ok := strings.Cut(text, "::"); ok {
			isColon := func(r rune) bool { return r == ':' }
			head, tail := strings.FieldsFunc(before, isColon), strings.FieldsFunc(after, isColon)
			parts = slices.Concat(head, slices.Repeat([]string{"0"}, max(count-len(head)-len(tail), 1)), tail)
		}
	}
	for len(parts) < count && parts[len(parts)-1] == "*" {
		parts = append(parts, "*")
	}
	p := make(addressPattern, len(parts))
	for i, part := range parts {
		if part == "*" {
			p[i].high = 1<<bits - 1
			continue
		}
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		low, errLow := strconv.ParseUint(from, base, bits)
		high, errHigh := strconv.ParseUint(to, base, bits)
		if errLow != nil || errHigh != nil || low > high {
			return nil, false
		}
		p[i].low, p[i].high = low, high
	}
	return p, len(p) == count
}

// Contains reports whether any pattern matches addr, which must not be an IPv4-mapped address.
func (list Addresses) Contains(addr netip.Addr) bool {
	return slices.ContainsFunc(list, func(p addressPattern) bool { return p.matches(addr) })
}

func (p addressPattern) matches(addr netip.Addr) bool {
	if len(p) > 0 && addr.Is4() != (len(p) == 4) {
		return false
	}
	b := addr.As16()
	for i, r := range p {
		n := uint64(b[2*i])<<8 | uint64(b[2*i+1])
		if addr.Is4() {
			n = uint64(b[12+i])
		}
		if n < r.low || n > r.high {
			return false
		}
	}
	return true
}
