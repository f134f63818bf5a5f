package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"skylark/config"
)

const (
	fetchTimeout   = 3 * time.Second
	maxAnswerBytes = 16 << 10
)

// AddressServerURL returns the page at which Java looks for the list, or "" if domain is empty.
func AddressServerURL(domain, subgroup string) string {
	if domain == "" {
		return ""
	}
	return "http://" + config.WithPort(domain, 8080) + "/rocketmq/" + cmp.Or(subgroup, "nsaddr")
}

// Missing returns why the list is empty although there is an address server, or nil.
func (n *List) Missing() error {
	if n.o.AddressServer == "" || len(n.entries()) > 0 {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return fmt.Errorf("no list of name servers from %s: %w", n.o.AddressServer, cmp.Or(n.fetchErr, errors.New("no answer yet")))
}

func (n *List) askAddressServer(ctx context.Context) {
	if n.o.AddressServer == "" || n.o.Configured() != "" {
		return
	}
	addrs, err := fetch(ctx, n.o.AddressServer)
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case err != nil && n.fetchErr == nil && ctx.Err() == nil:
		n.o.Log.Warn("the address server gives no list; the known name servers stay in use", "url", n.o.AddressServer,
			"error", err)
	case err == nil && !slices.Equal(addrs, n.fetched):
		n.o.Log.Info("name servers from the address server", "namesrv", strings.Join(addrs, ";"))
		n.fetched = addrs
	}
	n.fetchErr = err
}

// fetch asks url itself, without a proxy or redirects.
func fetch(ctx context.Context, url string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: maxAnswerBytes}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d", resp.StatusCode)
	}
	page, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes+1))
	if err != nil {
		return nil, err
	}
	if len(page) > maxAnswerBytes {
		return nil, fmt.Errorf("the answer has more than %d bytes", maxAnswerBytes)
	}
	return parseAnswer(string(page))
}

// parseAnswer reads the first line, as Java does, and further lines for as long as they hold addresses.
func parseAnswer(page string) (addrs []string, err error) {
	for line := range strings.FieldsFuncSeq(page, func(r rune) bool { return r == '\n' || r == '\r' || r == '\ufeff' }) {
		var more []string
		if more, err = config.SplitAddrs(line); err != nil || strings.HasPrefix(line, "#") {
			break
		}
		addrs = append(addrs, more...)
	}
	if len(addrs) == 0 {
		return nil, cmp.Or(err, errors.New("the answer has no address"))
	}
	return slices.Compact(slices.Sorted(slices.Values(addrs))), nil
}
