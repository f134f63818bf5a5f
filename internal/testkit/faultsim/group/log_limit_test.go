package group

import (
	"strconv"
	"testing"
	"time"
)

// The limit spares what a stopped slave lacks. State outlives its deleted records, and the next master has the same limit.
func TestLogLimitThroughAFailover(t *testing.T) {
	scenario(t, majority+"commitLogMaxBytes=131072\ncleanResourceInterval=1000\n", func(r *rig, master *machine) {
		grow := func(m *machine) {
			for range 1500 {
				r.must(m, r.newMessage(plain, probeTopic, 0).request())
			}
		}
		logStart := func(m *machine) int64 {
			return sure(strconv.ParseInt(r.runtimeInfo(m)["commitLogMinOffset"], 10, 64))
		}
		shrinks := func(m *machine) {
			r.await("the log shrinks", func() bool { return int64(r.epochs(m).MaxOffset)-logStart(m) <= 131072 })
		}
		r.fill(master, plain, 100)
		late := r.others(master)[0]
		elapse(2 * time.Second)
		late.stop()
		r.must(master, commit(consumers, at(70)))
		grow(master)
		r.await("the slave holds the log", func() bool { return r.runtimeInfo(master)["commitLogHeldBy"] == "replication" })
		late.start()
		r.awaitSync()
		for _, m := range append(r.others(master), master) {
			shrinks(m)
		}
		master.kill()
		next := r.awaitMaster()
		r.expect(next, offsetKey(consumers, queue), "70")
		master.start()
		r.awaitSync()
		grow(next)
		shrinks(next)
		r.expect(master, offsetKey(consumers, queue), "70")
	})
}
