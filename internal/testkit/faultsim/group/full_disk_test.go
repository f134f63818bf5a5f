package group

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/vfs"
)

const (
	keepsMessages = syncFlush + "cleanFileForciblyEnable=false\ncleanResourceInterval=1000\ndeleteCommitLogFilesInterval=1\n"
	smallDisk     = 8 << 20
	bulkTopic     = "bulk"
)

func (r *rig) sendBulk(to *machine, k kind) *codec.Command {
	m := r.newMessage(k, bulkTopic, 0)
	m.body += strings.Repeat(".", 15000)
	return r.observer.callAt(to, m.request())
}

// sendUntilFull returns the number of messages that were taken.
func (r *rig) sendUntilFull(master *machine, k kind) (n int) {
	for ; succeeded(r.sendBulk(master, k)); n++ {
		elapse(time.Millisecond)
	}
	return n
}

// occupyDisk is another program that takes the last byte.
func (m *machine) occupyDisk() {
	f := sure(m.disk.Create("/other"))
	sure(0, f.Allocate(0, int64(sure(m.disk.Usage("/")).FreeBytes)/vfs.PageSize*vfs.PageSize))
	sure(0, f.Close())
}

func (r *rig) expireAllFiles() {
	r.note("all files expire")
	for _, m := range r.brokers {
		names, _ := m.disk.List(logDir) // a broker that is not used has none
		for _, name := range names {
			sure(0, m.disk.Chtimes(path.Join(logDir, name), time.Unix(1, 0)))
		}
	}
}

// shrinkDisks restarts the brokers on small disks.
func (r *rig) shrinkDisks() {
	for _, m := range r.brokers {
		m.disk.SetLimit(smallDisk)
	}
	r.crashAll()
}

// withSmallDisks runs f with a single broker and with a quorum. Its argument finds the master.
func withSmallDisks(t *testing.T, settings string, f func(r *rig, master func() *machine)) {
	t.Run("single", func(t *testing.T) {
		withFixedMaster(t, "ASYNC_MASTER", keepsMessages+settings, func(r *rig, master *machine) {
			r.shrinkDisks()
			r.must(master, putTopic(bulkTopic, 1))
			f(r, func() *machine { return master })
		})
	})
	t.Run("quorum", func(t *testing.T) {
		singleRun(t, majority+keepsMessages+settings, func(r *rig, master *machine) {
			r.shrinkDisks()
			r.must(r.awaitService(), putTopic(bulkTopic, 1))
			f(r, r.awaitMaster)
		})
	})
}

// crashAll kills the running brokers and starts them again.
func (r *rig) crashAll() {
	if !r.has(majority) {
		r.brokers[0].kill()
		r.startFixed(r.brokers[0], "ASYNC_MASTER")
		elapse(time.Millisecond) // until the observer has lost its connection
		return
	}
	for _, m := range r.brokers {
		m.kill()
	}
	for _, m := range r.brokers {
		m.start()
	}
	r.awaitSync()
}

func (r *rig) expectProducersRefused(master *machine) {
	r.t.Helper()
	for _, k := range []kind{plain, delayed, timed, half} {
		r.expectRefusal(master, r.newMessage(k, topic, 0).request(), "disk is full")
	}
}

func TestFullDisksRefuseOnlyProducers(t *testing.T) {
	t.Parallel()
	for _, filler := range []string{"producers", "another program"} {
		for _, crash := range []bool{false, true} {
			t.Run(fmt.Sprint(filler, ",crash=", crash), func(t *testing.T) {
				withSmallDisks(t, lateLevel, func(r *rig, master func() *machine) {
					archived := putTopic(topic, 1)
					archived.Set("attributes", "+reserve.time=1000")
					r.must(master(), archived)
					b := r.storeBacklog(master(), 5)
					if filler == "producers" {
						r.sendUntilFull(master(), plain)
					} else {
						for range 150 {
							r.sendBulk(master(), plain)
						}
						for _, m := range r.brokers {
							m.occupyDisk()
						}
					}
					elapse(3 * time.Second)
					r.sendUntilFull(master(), plain) // a successor may have had a little more room
					elapse(3 * time.Second)
					if r.expectProducersRefused(master()); crash {
						r.crashAll()
						elapse(3 * time.Second)
					}
					r.expectConsumersServed(master(), b)
					r.expireAllFiles()
					r.await("sends are taken again", func() bool {
						_, err := master().disk.Stat(logDir + "/00000000000000000000")
						return err != nil && succeeded(r.sendBulk(master(), plain))
					})
					r.expectExactly("archived", r.readQueue(master(), consumers, queue), b.plain...)
				})
			})
		}
	}
}

// A consumer that orders by key works on while the log refuses its records, and is checked as in the simulation.
func TestOrderByKeyOutlastsTheReserve(t *testing.T) {
	t.Parallel()
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash=", crash), func(t *testing.T) {
			singleRun(t, majority+keepsMessages, func(r *rig, _ *machine) {
				c := &keyedConsumer{world: &world{rig: r}, session: r.newSession(r.clients, "keyed")}
				work := func(steps int) {
					for range steps {
						c.step()
						elapse(200 * time.Millisecond)
					}
				}
				r.shrinkDisks()
				r.must(r.awaitService(), putTopic(bulkTopic, 1))
				c.setUp(r.awaitMaster())
				r.sendUntilFull(r.awaitMaster(), plain)
				work(10)
				for _, size := range []int{15000, 500, 1} {
					for succeeded(r.observer.callAt(r.awaitMaster(), r.ownRetry(strings.Repeat(".", size)))) {
						elapse(time.Millisecond)
					}
				}
				work(30)
				if r.expectRefusal(r.awaitMaster(), keyedPops.pop(1), "disk full"); crash {
					r.crashAll()
				}
				work(30)
				for _, m := range r.brokers {
					m.disk.SetLimit(100 * smallDisk)
				}
				master := r.awaitService()
				work(10)
				c.finish(master)
			})
		})
	}
}

// The copies of the waiting messages are larger than the reserve, and each file is held by some that do not fit.
func TestDiskFullOfWaitingMessagesHeals(t *testing.T) {
	t.Parallel()
	for _, k := range []kind{delayed, timed} {
		t.Run(string(k), func(t *testing.T) {
			withSmallDisks(t, "", func(r *rig, master func() *machine) {
				sent := r.sendUntilFull(master(), k)
				elapse(longEnough)
				r.expireAllFiles()
				got, distinct := 0, map[string]bool{}
				if !within(10*time.Minute, func() bool {
					for _, d := range r.readQueue(master(), consumers, slot{bulkTopic, 0, codec.QueueOffset(got)}) {
						got, distinct[d.body] = got+1, true
					}
					return got >= sent
				}) || got != sent || len(distinct) != sent {
					r.fatalf("no progress: %d of %d messages have come due, %d times", len(distinct), sent, got)
				}
				r.expireAllFiles()
				r.await("sends are taken again", func() bool { return succeeded(r.sendBulk(master(), plain)) })
			})
		})
	}
}

func TestQuorumWithSomeFullDisks(t *testing.T) {
	t.Parallel()
	for _, full := range [][]int{{0}, {1}, {0, 1}, {1, 2}} { // 0 is the master
		t.Run(fmt.Sprint(full), func(t *testing.T) {
			singleRun(t, majority+keepsMessages+lateLevel, func(r *rig, master *machine) {
				b, members := r.storeBacklog(master, 5), slices.Insert(r.others(master), 0, master)
				for _, i := range full {
					members[i].disk.SetUsage(new(vfs.NewDiskUsage(100<<30, 5<<30, 5<<30)))
				}
				elapse(5 * time.Second)
				if len(full) == 1 { // a full one that gets the role passes it on
					id := r.epochs(members[full[0]]).BrokerID
					r.must(r.awaitService(), request(codec.ReqHandover, &codec.HandoverRequestHeader{To: id}, nil))
					r.awaitService()
				} else {
					r.expectProducersRefused(r.awaitMaster())
				}
				r.expectConsumersServed(r.awaitMaster(), b)
				for _, m := range members {
					m.disk.SetUsage(nil)
				}
				r.awaitService()
			})
		})
	}
}
