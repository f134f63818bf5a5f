package export

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
)

// maxScrapes bounds the scrapes in memory. Another one waits up to scrapeWait for its turn.
const maxScrapes, scrapeWait = 4, 10 * time.Second

// ServeHTTP serves Prometheus's page.
func (s *Source) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), scrapeWait)
	defer cancel()
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		http.Error(w, "too many scrapes are running", http.StatusServiceUnavailable)
		return
	}
	scrape := s.collect()
	if scrape == nil {
		http.Error(w, "the server is stopping", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	var out io.Writer = w
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		zipped, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		defer zipped.Close()
		out = zipped
	}
	_ = scrape.WriteText(out) // the scraper has gone
}
