package group

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

func purge(name string) *codec.Command {
	return request(codec.ReqPurgeTopic, &insight.PurgeHeader{Topic: name, Before: math.MaxInt64}, nil)
}

func (r *rig) expectOnly(m *machine, want []string) {
	r.t.Helper()
	var got []string
	for _, d := range r.readQueue(m, consumers, queue) {
		got = append(got, d.body)
	}
	if !slices.Equal(got, want) {
		r.failf("%v has %d messages in place of %d: %.200s", m, len(got), len(want), fmt.Sprint(got))
	}
}

func TestPurgeSurvivesAFailover(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 20)
		r.must(r.others(master)[0], purge(topic)) // a slave passes it on
		master.kill()
		master = r.awaitService()
		r.expectOnly(master, nil)
		r.expectOnly(master, r.fill(master, plain, 3))
	})
}

func TestUnconfirmedPurgeIsTakenBack(t *testing.T) {
	scenario(t, majority+"slaveReadEnable=true\n", func(r *rig, old *machine) {
		want := r.fill(old, plain, 20)
		r.delayLog(old, forever)
		if succeeded(r.observer.callFor(100*time.Millisecond, old, purge(topic))) {
			r.fatalf("a purge was acknowledged without a replica")
		}
		r.expectOnly(old, nil)
		want = append(want, r.fill(r.failOver(old), plain, 20)...)
		old.revive()
		r.awaitSync()
		elapse(time.Second)
		r.expectOnly(old, want)
	})
}

// A slave gets the messages long before the record of their purge.
func TestSlaveThatCatchesUpHidesAPurge(t *testing.T) {
	for _, fault := range []func(*machine){(*machine).wipe, (*machine).kill} {
		t.Run("", func(t *testing.T) {
			scenario(t, majority+"slaveReadEnable=true\n", func(r *rig, master *machine) {
				slave := r.others(master)[0]
				r.fill(master, plain, 20)
				elapse(time.Second)
				fault(slave)
				r.fill(master, plain, 500)
				r.must(master, purge(topic))
				want := r.fill(master, plain, 3)
				r.net.change(func() { r.net.perByte = 20 * time.Microsecond })
				slave.start()
				elapse(200 * time.Millisecond)
				r.await("the slave serves messages", func() bool { return len(r.readQueue(slave, consumers, queue)) > 0 })
				r.expectOnly(slave, want)
			})
		})
	}
}

func TestEmptiedReplicasKeepALongRetention(t *testing.T) {
	scenario(t, majority+"deleteCommitLogFilesInterval=1\n", func(r *rig, master *machine) {
		r.must(master, request(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: topic, Perm: 6,
			DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: 1, WriteQueueNums: 1, TopicFilterType: "SINGLE_TAG",
			Attributes: "+reserve.time=1000"}, nil))
		r.fill(master, plain, 20)
		r.must(master, purge(topic))
		want := r.fill(master, plain, 5)
		elapse(time.Second)
		between := time.Now().UnixMilli()
		want = append(want, r.fill(master, plain, 500)...)
		const first = "/store/commitlog/00000000000000000000"
		r.await("the first log file to expire", func() bool {
			r.must(master, request(codec.ReqDeleteExpiredCommitLog, nil, nil))
			elapse(time.Second)
			return master.disk.Chtimes(first, time.Unix(1, 0)) != nil
		})
		r.wipeSlaves(master)
		master = r.failOver(master)
		want = append(want, r.fill(master, plain, 3)...)
		got := r.readQueue(master, consumers, at(20))
		if len(got) != len(want) || got[0].body != want[0] || got[len(got)-1].body != want[len(want)-1] {
			r.failf("the new master has %d messages in place of %d", len(got), len(want))
		}
		r.must(master, request(codec.ReqPurgeTopic, &insight.PurgeHeader{Topic: topic, Before: between}, nil))
		r.expectOnly(master, want[5:])
		r.must(master, purge(topic))
		r.expectOnly(master, r.fill(master, plain, 1))
	})
}
