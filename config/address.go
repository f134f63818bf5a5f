package config

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"skylark/internal/networks"
	"skylark/internal/textenc"
	"skylark/internal/wording"
)

// wrongSeparators are what people write between the items of a list instead of a semicolon.
const wrongSeparators = ", \t|，；"

// SplitAddrs reads a list of name servers or controllers as "a:9876;b:9876". Blanks and empty parts are
// skipped, doubles dropped, the order kept. The error names the part that is not host:port; ports are 1 to
// 65535. An IPv6 host gets brackets if it has none.
func SplitAddrs(list string) ([]string, error) {
	var out []string
	for _, part := range textenc.SplitList(list, ";") {
		part = networks.Bracketed(part)
		if err := CheckAddr(part); err != nil {
			return nil, err
		}
		if !slices.Contains(out, part) {
			out = append(out, part)
		}
	}
	return out, nil
}

// CheckAddr tells whether addr is "host:port" with a port from 1 to 65535.
func CheckAddr(addr string) error {
	if strings.Count(addr, ":") > 1 && strings.ContainsAny(addr, wrongSeparators) {
		return wording.Errorf("%q is not host:port; in a list, separate addresses with a semicolon (;)", addr)
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || strings.ContainsAny(host, ";/\"'"+wrongSeparators) ||
		strings.ContainsFunc(host, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }) {
		return wording.Errorf("%q is not host:port", addr)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return wording.Errorf("%q has no port from 1 to 65535", addr)
	}
	return nil
}

func isHost(text string) bool {
	return !strings.HasPrefix(text, "[") && CheckAddr(networks.Bracketed(text+":1")) == nil
}

// DelayLevels reads messageDelayLevel: level n+1 is element n. Units are s, m, h and d.
func DelayLevels(text string) ([]time.Duration, error) {
	var out []time.Duration
	for word := range strings.FieldsSeq(text) {
		unit := map[byte]time.Duration{
			's': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour,
		}[word[len(word)-1]]
		n, err := strconv.ParseInt(word[:len(word)-1], 10, 32)
		if err != nil || unit == 0 || n < 0 || time.Duration(n) > (1<<62)/unit {
			return nil, wording.Errorf("%q is not a number with one of the units s, m, h, d", word)
		}
		out = append(out, time.Duration(n)*unit)
	}
	if len(out) == 0 {
		return nil, wording.Errorf("no delay level")
	}
	return out, nil
}

// Hours reads deleteWhen and its kind: hours of day as "04" or "04;16". Java compares numbers, so "4" is "04".
func Hours(text string) ([]int, error) {
	var out []int
	for _, part := range textenc.SplitList(text, ";") {
		if strings.ContainsAny(part, wrongSeparators) {
			return nil, wording.Errorf("%q is not an hour; separate hours with a semicolon", part)
		}
		n, err := strconv.Atoi(part)
		if err != nil || n < 0 || n > 23 {
			return nil, wording.Errorf("%q is not an hour from 00 to 23", part)
		}
		out = append(out, n)
	}
	if len(out) == 0 {
		return nil, wording.Errorf("no hour")
	}
	return out, nil
}
