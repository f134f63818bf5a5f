package group

import (
	"context"
	"strings"
	"testing"
	"time"

	"skylark/internal/clock"
	"skylark/internal/objstore"
	"skylark/internal/vfs"
)

// unmountTier leaves every broker a mount point, which is bare or has a copy from before the tier's first stamp. mount hides
// what they have written there, and waits for their pause.
func (r *rig) unmountTier(bare bool) (mount func()) {
	r.note("the tier is unmounted")
	sure(0, r.tier.Rename("/tier", "/unmounted"))
	ctx, volume := context.Background(), objstore.Dir{FS: r.tier, Clock: clock.System, Root: "/unmounted"}
	sure(0, volume.List(ctx, func(name string, _ int64) {
		if !bare && !strings.HasPrefix(name, objstore.StampPrefix) {
			sure(0, objstore.Dir{FS: r.tier, Root: "/tier"}.Put(ctx, name, sure(vfs.ReadFile(r.tier, "/unmounted/"+name))))
		}
	}))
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
	mount := w.unmountTier(w.rnd.IntN(2) == 0)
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
	for name, bare := range map[string]bool{"the mount point is bare": true, "it has an older copy": false} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, majority+syncFlush+tiered, func(a *archives, master *machine) {
				mount := a.unmountTier(bare)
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
		})
	}
}
