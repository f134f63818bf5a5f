package receive

import (
	"time"

	"skylark/broker/pop"
	"skylark/internal/clock"
)

const (
	// maxUnreleased bounds the failed pops that wait for the log, about 1 KiB each. The messages of further ones come again
	// after their invisible time.
	maxUnreleased = 1 << 14
	// releasePause is the wait after the log has refused a release.
	releasePause = 100 * time.Millisecond
)

// releaseSoon has the messages of a failed pop made visible again. It does not wait.
func (svc *Service) releaseSoon(resp *pop.Response) {
	select {
	case svc.unreleased <- resp.Held():
	default:
		svc.o.Log.Warn("too many unconfirmed pops wait for the log; this one counts as an attempt", "limit", maxUnreleased)
	}
}

// releaseFailed releases failed pops until the broker stops. The log that has not confirmed a pop often refuses its release
// too, until the slaves are back.
func (svc *Service) releaseFailed() {
	var pending []*pop.Response
	for {
		for len(pending) == 0 || len(svc.unreleased) > 0 && len(pending) < maxUnreleased {
			select {
			case <-svc.o.Tasks.Stopping():
				return
			case resp := <-svc.unreleased:
				svc.engine.Discount(resp)
				pending = append(pending, resp)
			}
		}
		if svc.engine.Release(pending[0]) == nil || svc.o.Self.IsSlave() {
			pending = pending[1:]
		} else if !clock.Sleep(svc.o.Clock, releasePause, nil, svc.o.Tasks.Stopping()) {
			return
		}
	}
}
