package group

import (
	"testing"
	"time"

	"skylark/codec"
)

// A consumer need not repeat a send-back that has failed. The next one for that message is then a new failure.
func TestLaterSendBackIsNoRepeat(t *testing.T) {
	t.Parallel()
	retries := slot{topic: codec.RetryTopic(consumers)}
	for name, between := range map[string]func(r *rig, master *machine){
		"reset":    func(r *rig, m *machine) { r.must(m, reset(consumers, at(0))) },
		"deletion": func(r *rig, m *machine) { r.must(m, deleteTopic(retries.topic)) },
		"purge":    func(r *rig, m *machine) { r.must(m, purge(retries.topic)) },
		"time":     func(*rig, *machine) { elapse(70 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority, func(r *rig, master *machine) {
				body := r.fill(master, plain, 1)[0]
				failed := r.readQueue(master, consumers, queue)[0].phyOffset
				for _, m := range r.others(master) {
					m.pause()
				}
				r.expectRefusal(master, sendBack(consumers, failed), "not confirmed")
				for _, m := range r.others(master) {
					m.resume()
				}
				master = r.awaitService()
				elapse(2 * time.Second)
				r.expectExactly("retries", r.readQueue(master, consumers, retries), body)

				between(r, master)
				r.must(master, sendBack(consumers, failed))
				elapse(2 * time.Second)
				want := []string{body, body}
				if name == "deletion" || name == "purge" {
					want = want[1:]
				}
				r.expectExactly("retries", r.readQueue(master, consumers, retries), want...)
			})
		})
	}
}

// No message reaches a replaced master that cannot copy the log, so nothing else would wake its polls.
func TestReplacedMasterEndsItsPolls(t *testing.T) {
	t.Parallel()
	singleRun(t, majority, func(r *rig, old *machine) {
		const pollMillis = 30_000
		elapse(longEnough)
		r.must(old, putGroup("popping", 16))
		pulling, popping := pull(consumers, queue), popper{"popping", topic, time.Minute, false}.pop(1)
		pulling.SetInt("sysFlag", int64(codec.PullFlagSubscription|codec.PullFlagSuspend))
		pulling.SetInt("suspendTimeoutMillis", pollMillis)
		popping.SetInt("pollTime", pollMillis)
		answers := map[int]func() *codec.Command{
			codec.RespPullNotFound:   r.observer.begin(old, pulling),
			codec.RespPollingTimeout: r.observer.begin(old, popping),
			codec.RespSuccess: r.observer.begin(old, request(codec.ReqNotification, &codec.NotificationRequestHeader{
				ConsumerGroup: "popping", Topic: topic, QueueID: -1, PollTime: pollMillis, BornTime: time.Now().UnixMilli()}, nil)),
		}
		r.closePorts(old, replicationPort)
		r.await("another master", func() bool { return r.awaitMaster() != old })
		replaced := time.Now()
		for code, answer := range answers {
			if a := answer(); a == nil || a.Code != code || time.Since(replaced) > time.Second {
				r.failf("not served: a poll ends %v after the failover: %s", time.Since(replaced), outcome(a))
			}
		}
	})
}
