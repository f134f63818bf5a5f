package group

import (
	"slices"
	"testing"
	"time"
)

func TestKeyKeepsItsOrderThroughRetriesAndChangesOfMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush+guarded, func(r *rig, master *machine) {
				bodies, p := r.fill(master, plain, 4), popper{consumers, topic, 5 * time.Second, true}
				for i, d := range r.deliveries(r.must(master, p.pop(4))) {
					if i != 1 {
						r.must(master, p.ack(d.receipt))
					}
				}
				var again []string
				for range 3 {
					change(r, master)
					for _, m := range r.brokers {
						m.revive()
					}
					master = r.awaitSync()
					elapse(longEnough)
					d := r.deliveries(r.must(master, p.pop(1)))[0]
					r.must(master, p.ack(d.receipt))
					again = append(again, d.body)
				}
				if !slices.Equal(again, bodies[1:]) {
					r.failf("out of order: %v come again, in place of %v", again, bodies[1:])
				}
			})
		})
	}
}

func TestMessagesOfARemovedQueueArriveOnceThroughAChangeOfMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush+guarded, func(r *rig, master *machine) {
				r.must(master, putTopic(topic, 4))
				var bodies []string
				due := time.Now().Add(5 * time.Second)
				for i := range 200 {
					m := r.newMessage(timed, topic, int32(i%4))
					m.due, bodies = due.Add(time.Duration(i)*10*time.Millisecond), append(bodies, m.body)
					r.must(master, m.request())
				}
				r.must(master, putTopic(topic, 1))
				elapse(time.Until(due) + time.Second)
				master = change(r, master)
				elapse(longEnough)
				r.expectExactly("due", r.readQueue(master, consumers, queue), bodies...)
			})
		})
	}
}
