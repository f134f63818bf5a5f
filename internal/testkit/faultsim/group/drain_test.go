package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The command stays with the broker that was the master at its start, and a slave passes changes of a topic on.
func TestDrainAtAFormerMasterHidesNoMessage(t *testing.T) {
	t.Parallel()
	f := func(name string, lateBy time.Duration, refusal string) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush+registers, func(r *rig, old *machine) {
				defer r.startNameServer().end(false)
				r.must(old, putTopic(topic, 2))
				r.must(old, r.newMessage(plain, topic, 1).request())
				r.must(old, commit(consumers, slot{topic, 1, 1}))
				elapse(time.Minute)
				done := make(chan error, 1)
				go func() {
					_, _, err := (&world{rig: r}).run("topic update", topic, "--queues=1")
					done <- err
				}()
				graceEnds := time.Now().Add(55 * time.Second)
				elapse(10 * time.Second)
				master := r.failOver(old)
				old.start()
				r.awaitSync()
				elapse(time.Until(graceEnds) - time.Second)
				r.net.add(linkFault{from: master, to: old, port: replicationPort, delay: lateBy})
				if refusal == "" {
					require.NoError(t, <-done)
					r.expectRefusal(master, pull(consumers, slot{topic, 1, 1}), "readQueueNums:[1]")
					return
				}
				r.must(master, r.newMessage(plain, topic, 1).request()) // of a producer with an old route
				require.ErrorContains(t, <-done, refusal)
				if answer := r.observer.callAt(master, pull(consumers, slot{topic, 1, 1})); len(r.deliveries(answer)) != 1 {
					r.failf("skip: a pull of the late message gets %s", outcome(answer))
				}
			})
		})
	}
	f("drained", 0, "")
	f("in sync", 0, "1 unread message")
	f("late", 10*time.Second, "has not caught up with its master")
}
