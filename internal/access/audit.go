package access

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
)

// maxDenialsPerSecond bounds the denials that are recorded one by one.
const maxDenialsPerSecond = 20

// Audit writes the audit records to the broker's log, whatever its level.
type Audit struct {
	clock   clock.Clock
	log     slog.Handler
	denials atomic.Int64      // since the last refill
	denied  func(user string) // may be nil
}

func (a *Audit) write(level slog.Level, msg string, args ...any) {
	r := slog.NewRecord(time.UnixMilli(a.clock.Millis()), level, msg, 0)
	r.Add(args...)
	_ = a.log.Handle(context.Background(), r) // there is no other place to report it
}

// Change records an administrative request.
func (a *Audit) Change(user string, remote netip.AddrPort, request, target, result string) {
	a.write(slog.LevelInfo, "administrative change", "user", user, "remote", remote, "request", request,
		"target", fmt.Sprintf("%.4096s", target), "result", result)
}

// Denial records a refused request. The user may be an unverified claim.
func (a *Audit) Denial(user string, remote netip.AddrPort, request string, why error) {
	if a.denied != nil {
		a.denied(user)
	}
	if a.denials.Add(1) <= maxDenialsPerSecond {
		a.write(slog.LevelWarn, "access denied", "user", fmt.Sprintf("%.128s", user), "remote", remote, "request", request,
			"result", why.Error())
	}
}

func (a *Audit) refill() {
	if n := a.denials.Swap(0) - maxDenialsPerSecond; n > 0 {
		a.write(slog.LevelWarn, "further denials were not recorded", "count", n)
	}
}
