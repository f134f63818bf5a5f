package group

import (
	"testing"
	"time"
)

// unmountTier leaves every broker a bare mount point. mount hides what they have written there, and waits for their pause.
func (r *rig) unmountTier() (mount func()) {
	r.note("the tier is unmounted")
	sure(0, r.tier.Rename("/tier", "/unmounted"))
	return func() {
		r.note("the tier is mounted")
		sure(0, r.tier.RemoveAll("/tier"))
		sure(0, r.tier.Rename("/unmounted", "/tier"))
		elapse(time.Minute)
	}
}

// tierIsUnmounted lets log files expire and a broker fail meanwhile.
func (w *world) tierIsUnmounted() {
	w.repairAll()
	mount := w.unmountTier()
	w.expireSome()
	elapse(w.upTo(10 * time.Second))
	m := pick(w.rnd, w.brokers...)
	m.kill()
	m.start()
	elapse(w.upTo(10 * time.Second))
	mount()
	w.expectNoSkip(w.repairAll())
}

func TestLogOutlastsAnUnmountedTier(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush+tiered, func(a *archives, master *machine) {
		mount := a.unmountTier()
		a.sendToBoth(master, 20)
		end := a.rollLog(master)
		for _, m := range a.brokers {
			m.backdate(end)
		}
		elapse(time.Minute)
		mount()
		a.expireLog(master)
		a.expectEverywhere()
	})
}
