package group

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

// wipeSlaves gives one slave after the other an empty disk, and waits until it is in sync again.
func (r *rig) wipeSlaves(master *machine) {
	for _, m := range r.others(master) {
		m.wipe()
		m.start()
		r.awaitSync()
	}
}

// replaceDisks lets the log expire, and returns a master that has never had the deleted files.
func (r *rig) replaceDisks(master *machine) *machine {
	r.expireLog(master)
	r.wipeSlaves(master)
	next := r.failOver(master)
	master.start()
	r.awaitSync()
	return next
}

func (p popper) change(d delivery, invisible time.Duration) *codec.Command {
	return request(codec.ReqChangeMessageInvisibleTime, &codec.ChangeInvisibleTimeRequestHeader{ConsumerGroup: p.group,
		Topic: p.topic, ExtraInfo: d.receipt.String(), Offset: d.receipt.Offset, InvisibleTime: invisible.Milliseconds()}, nil)
}

// acknowledgeFor acknowledges what comes within a time, and returns the bodies.
func (r *rig) acknowledgeFor(master *machine, p popper, d time.Duration) (bodies []string) {
	for end := time.Now().Add(d); time.Now().Before(end); elapse(time.Second) {
		for _, got := range r.deliveries(r.observer.callAt(master, p.pop(32))) {
			r.must(master, p.ack(got.receipt))
			bodies = append(bodies, got.body)
		}
	}
	return bodies
}

// slowPops last longer than the timer's window, so it carries their records into later log files.
var slowPops = popper{group: "slow", topic: topic, invisible: 70 * time.Second}

func TestNewReplicaKnowsTheLongDeliveriesOfArchivedMessages(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring, func(r *rig, master *machine) {
		p := slowPops
		r.must(master, putGroup(p.group, 16))
		r.must(master, putTopicWith(topic, 1, longReserve))
		sent := r.fill(master, plain, 5)
		r.expireLog(master)
		open := r.deliveries(r.must(master, p.pop(5)))
		r.must(master, p.ack(open[0].receipt))
		r.must(master, p.change(open[1], p.invisible+10*time.Second))
		master = r.replaceDisks(master)
		r.must(master, p.ack(open[2].receipt))
		r.must(master, p.change(open[3], 5*time.Second))
		require.Equal(r.t, sent[3:4], r.acknowledgeFor(master, p, 10*time.Second))
		require.Equal(r.t, []string{sent[4], sent[1]}, r.acknowledgeFor(r.replaceDisks(master), p, p.invisible))
	})
}

func TestNewReplicaReturnsNoDeliveryOfADeletedGroup(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring, func(r *rig, master *machine) {
		p := slowPops
		r.must(master, putGroup(p.group, 16))
		r.must(master, putTopicWith(topic, 1, longReserve))
		sent := r.fill(master, plain, 3)
		r.must(master, p.pop(3))
		r.must(master, deleteGroup(p.group))
		r.must(master, putGroup(p.group, 16))
		require.Equal(r.t, sent, r.acknowledgeFor(master, p, time.Second))
		require.Empty(r.t, r.acknowledgeFor(r.replaceDisks(master), p, p.invisible))
	})
}

// The tier has the older messages, but not the records of what still waits.
func TestReplicaThatWantsOnlyTheLastFileGetsWhatStillWaits(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(r *rig, master *machine) []string{
		"open pops": func(r *rig, master *machine) []string {
			sent := r.fill(master, plain, 3)
			r.must(master, slowPops.pop(3))
			return sent
		},
		"a timer": func(r *rig, master *machine) []string {
			m := r.newMessage(timed, topic, 0)
			m.due = time.Now().Add(time.Minute)
			r.must(master, m.request())
			return []string{m.body}
		},
	} {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush+tiered+"syncFromLastFile=true\n", func(r *rig, master *machine) {
				r.must(master, putGroup(slowPops.group, 16))
				want := leave(r, master)
				r.rollLog(master)
				r.wipeSlaves(master)
				require.ElementsMatch(r.t, want, r.acknowledgeFor(r.failOver(master), slowPops, 100*time.Second))
			})
		})
	}
}

// Its log begins after timer messages that were delivered, and with changes of users whose key comes later.
func TestNewReplicaOfAnAgedGroupReportsNoLoss(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+guarded+expiring, func(r *rig, master *machine) {
		r.fill(master, timed, 3)
		elapse(10 * time.Second)
		end := r.rollLog(master)
		for i := range 20 {
			r.must(master, createUser(fmt.Sprint("user", i), "Normal"))
			m := r.newMessage(plain, probeTopic, 0)
			m.body = strings.Repeat("x", 10000)
			r.must(master, m.request())
			if i == 10 {
				end = int64(r.epochs(master).MaxOffset) - logFileBytes
			}
		}
		r.awaitExpiry(end, func() {})
		r.wipeSlaves(master)
		elapse(10 * time.Second)
		master = r.failOver(master)
		elapse(10 * time.Second)
		r.must(master, request(codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: "user0"}, nil))
		r.traceMu.Lock()
		defer r.traceMu.Unlock()
		require.Empty(r.t, regexp.MustCompile("authentication failed|timer messages expired").FindAllString(r.trace.String(), -1))
	})
}
