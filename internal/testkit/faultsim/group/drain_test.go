package group

import (
	"testing"
	"time"
)

// The command stays with the broker that was the master at its start, and a slave passes changes of a topic on.
func TestDrainAtAFormerMasterHidesNoMessage(t *testing.T) {
	t.Parallel()
	f := func(name string, lateBy time.Duration) {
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
				r.must(master, r.newMessage(plain, topic, 1).request()) // of a producer with an old route
				if err := <-done; err == nil {
					r.failf("skip: the queue is removed with an unread message")
				}
				if answer := r.observer.callAt(master, pull(consumers, slot{topic, 1, 1})); len(r.deliveries(answer)) != 1 {
					r.failf("skip: a pull of the late message gets %s", outcome(answer))
				}
			})
		})
	}
	f("in sync", 0)
	f("late", 10*time.Second)
}
