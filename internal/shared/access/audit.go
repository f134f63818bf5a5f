package access

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/resperr"
	"skylark/internal/wording"
)

// maxDenialsPerSecond bounds the denials that are recorded one by one.
const maxDenialsPerSecond = 20

// Audit writes the audit records to the broker's log, whatever its level.
type Audit struct {
	clock   clock.Clock
	log     slog.Handler
	denials atomic.Int64      // since the last refill
	total   atomic.Int64      // denials since the start
	denied  func(user string) // may be nil

	// Separate, so that strangers cannot push the changes out.
	recentChanges, recentDenials recent[insight.AuditRecord]
	reasons                      recent[error] // of recentDenials
}

// maxRecent bounds the changes, and the denials, that are kept in memory.
const maxRecent = 1000

// recent holds the latest records.
type recent[T any] struct {
	mu      sync.Mutex
	records []T
}

func (r *recent[T]) add(record T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.records = append(r.records, record); len(r.records) > maxRecent {
		r.records = r.records[1:]
	}
}

func (r *recent[T]) appendTo(list []T) []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append(list, r.records...)
}

// Recent returns the latest changes, followed by the latest denials.
func (a *Audit) Recent() []insight.AuditRecord {
	return a.recentDenials.appendTo(a.recentChanges.appendTo(nil))
}

// Phrases returns the message ids of the latest denials.
func (a *Audit) Phrases() wording.Table {
	ids := wording.Table{}
	for _, why := range a.reasons.appendTo(nil) {
		ids.Add(why)
	}
	return ids
}

// Remember keeps an administrative request for Recent without logging it.
func (a *Audit) Remember(user string, remote netip.AddrPort, request, target, result string) {
	a.recentChanges.add(insight.AuditRecord{Time: a.clock.Millis(), User: user, Remote: remote.String(), Request: request,
		Target: fmt.Sprintf("%.512s", target), Result: result})
}

func (a *Audit) write(level slog.Level, msg string, args ...any) {
	r := slog.NewRecord(time.UnixMilli(a.clock.Millis()), level, msg, 0)
	r.Add(args...)
	_ = a.log.Handle(context.Background(), r) // there is no other place to report it
}

// Change records an administrative request.
func (a *Audit) Change(user string, remote netip.AddrPort, request, target, result string) {
	a.Remember(user, remote, request, target, result)
	a.write(slog.LevelInfo, "administrative change", "user", user, "remote", remote, "request", request,
		"target", fmt.Sprintf("%.4096s", target), "result", result)
}

// Denial records a refused request, unless the check has only found that its message has expired or cannot be
// read. The user may be an unverified claim.
func (a *Audit) Denial(user string, remote netip.AddrPort, request string, why error) {
	if cause := resperr.CauseOf(why); cause == protocol.Expired || cause == protocol.Unreadable {
		return
	}
	a.total.Add(1)
	if a.denied != nil {
		a.denied(user)
	}
	if a.denials.Add(1) <= maxDenialsPerSecond {
		user = fmt.Sprintf("%.128s", user)
		a.reasons.add(why)
		a.recentDenials.add(insight.AuditRecord{Time: a.clock.Millis(), User: user, Remote: remote.String(), Request: request,
			Result: why.Error(), Denied: true})
		a.write(slog.LevelWarn, "access denied", "user", user, "remote", remote, "request", request, "result", why.Error())
	}
}

// Denials returns the number of refused requests.
func (a *Audit) Denials() int64 { return a.total.Load() }

func (a *Audit) refill() {
	if n := a.denials.Swap(0) - maxDenialsPerSecond; n > 0 {
		a.write(slog.LevelWarn, "further denials were not recorded", "count", n)
	}
}
