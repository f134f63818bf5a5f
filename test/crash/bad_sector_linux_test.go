//go:build interop

package crash

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"skylark/client"
	"skylark/codec"
	"skylark/test/internal/rig"
)

const logFileBytes = 8 << 20

var smallFiles = fmt.Sprintf("mappedFileSizeCommitLog=%d scrubBytesPerSecond=0 ", logFileBytes)

// agingDisk is a volume whose sectors can go bad. Its image is a file on btrfs, which fails the read of a block with a wrong
// checksum until the block is written again.
type agingDisk struct {
	t          *testing.T
	dir, store string
	outerImage string
	outer      string
	image      string
}

// eachAgingDisk runs a test on the file systems that cache a file in folios of many pages, which can only be read whole.
func eachAgingDisk(t *testing.T, test func(t *testing.T, d *agingDisk)) {
	for _, mkfs := range [][]string{{"mkfs.ext4", "-b", "4096"}, {"mkfs.xfs", "-s", "size=4096"}, {"mkfs.btrfs"}} {
		t.Run(mkfs[0], func(t *testing.T) { test(t, newAgingDisk(t, mkfs...)) })
	}
}

func newAgingDisk(t *testing.T, mkfs ...string) *agingDisk {
	dir := t.TempDir()
	d := &agingDisk{t: t, dir: dir, store: dir + "/store", outerImage: dir + "/image", outer: dir + "/outer",
		image: dir + "/outer/image"}
	makeVolume(t, d.outerImage, "mkfs.btrfs")
	mount(t, d.outer, "-o", "loop", d.outerImage)
	makeVolume(t, d.image, mkfs[0], mkfs[1:]...)
	d.attach()
	return d
}

// attach mounts the store. Direct I/O keeps the cache of btrfs from widening an error.
func (d *agingDisk) attach() {
	out, err := exec.Command("losetup", "--direct-io=on", "--sector-size=4096", "--find", "--show", d.image).CombinedOutput()
	require.NoError(d.t, err, "%s", out)
	device := strings.TrimSpace(string(out))
	defer shell(d.t, "losetup", "--detach", device) // which takes effect when it is unmounted
	mount(d.t, d.store, device)
}

// start starts a broker on the disk, and ends it after a minute, because a consumer that waits would ask for ever.
func (d *agingDisk) start(settings string) *process {
	p := start(d.t, d.dir, smallFiles+settings)
	timer := time.AfterFunc(time.Minute, p.kill)
	d.t.Cleanup(func() { timer.Stop() })
	return p
}

// load sends small messages around one that fills whole pages.
func (d *agingDisk) load(p *process) *acked {
	a := newAcked()
	require.Nil(d.t, a.sendUpTo(d.t, p, 3000, 2000))
	require.Nil(d.t, a.sendUpTo(d.t, p, 1, 2*os.Getpagesize()))
	require.Nil(d.t, a.sendUpTo(d.t, p, 3000, 2000))
	return a
}

func (d *agingDisk) logFile(i int) string {
	return fmt.Sprintf("%s/commitlog/%020d", d.store, i*logFileBytes)
}

func pageOf(letter byte) []byte { return bytes.Repeat([]byte{letter}, os.Getpagesize()) }

// spoil makes the pages unreadable that are filled with a letter. At least one must be in the file.
func (d *agingDisk) spoil(letter byte, file string) {
	shell(d.t, "umount", d.store)
	shell(d.t, "umount", d.outer)
	f, err := os.OpenFile(d.outerImage, os.O_RDWR, 0)
	require.NoError(d.t, err)
	defer f.Close()
	image, err := unix.Mmap(int(f.Fd()), 0, 512<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	require.NoError(d.t, err)
	body, spoiled := pageOf(letter), 0
	for at := 0; at < len(image); at += len(body) {
		if bytes.HasPrefix(image[at:], body) { // btrfs may have old copies too
			image[at], spoiled = 0, spoiled+1
		}
	}
	require.NoError(d.t, unix.Munmap(image))
	require.Positive(d.t, spoiled)
	mount(d.t, d.outer, "-o", "loop", d.outerImage)
	d.attach()
	_, err = os.ReadFile(file)
	require.ErrorIs(d.t, err, unix.EIO)
}

// spoilAt makes the pages at some positions of a file unreadable.
func (d *agingDisk) spoilAt(file string, positions ...int) {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	require.NoError(d.t, err)
	for _, at := range positions {
		_, err = f.WriteAt(pageOf('y'), int64(at))
		require.NoError(d.t, err)
	}
	require.NoError(d.t, f.Close())
	d.spoil('y', file)
}

// repair returns what the command has printed.
func (d *agingDisk) repair() string {
	out, err := exec.Command(binary, "store", "repair", "--yes", "-c", d.dir+"/conf/broker.conf", d.store).CombinedOutput()
	require.NoError(d.t, err, "%s", out)
	return string(out)
}

func (d *agingDisk) requireRepairLosesOnlyTheLargeMessage(a *acked, file string) {
	d.spoil('x', file)
	out := d.repair()

	c := dialTool(d.t, d.start(""))
	for q := range int32(queues) {
		h := codec.PullMessageHeader{ConsumerGroup: []byte("g"), QueueID: q, SysFlag: codec.PullFlagSubscription,
			Subscription: []byte("*")}
		eachPulled(d.t, c.Conn, h, func(rec *codec.Record) { delete(a.at, string(rec.Body)) })
	}
	require.Equal(d.t, 1, a.count(), "lost messages; the repair said:\n%s", out)
}

func TestDiskRepairDiscardsOnlyTheMessageOnABadSector(t *testing.T) {
	eachAgingDisk(t, func(t *testing.T, d *agingDisk) {
		p := d.start("")
		a := d.load(p)
		p.stop(t)
		d.requireRepairLosesOnlyTheLargeMessage(a, d.logFile(0))
	})
}

// A bad sector reads as zeros, as one that a crash has left unwritten does, but it is no sign that the log ends there.
func TestDiskRepairKeepsTheUnconfirmedMessagesAfterABadSector(t *testing.T) {
	eachAgingDisk(t, func(t *testing.T, d *agingDisk) {
		a, p := newAcked(), d.start("flushDiskType=ASYNC_FLUSH flushIntervalCommitLog=600000")
		require.Nil(t, a.sendUpTo(t, p, 20, 200))
		require.Nil(t, a.sendUpTo(t, p, 1, 2*os.Getpagesize()))
		require.Nil(t, a.sendUpTo(t, p, 20, 200))
		p.kill()
		d.requireRepairLosesOnlyTheLargeMessage(a, d.logFile(0))
	})
}

func TestDiskRepairClearsABadSectorBesideTheRecords(t *testing.T) {
	for file, name := range []string{"in the padding of a file", "after the end of the log"} {
		t.Run(name, func(t *testing.T) {
			eachAgingDisk(t, func(t *testing.T, d *agingDisk) {
				a, p := newAcked(), d.start("")
				require.Nil(t, a.sendUpTo(t, p, 4, 3<<20))
				require.Nil(t, a.sendUpTo(t, p, 100, 2000))
				p.stop(t)
				log, err := os.ReadFile(d.logFile(file))
				require.NoError(t, err)
				page := os.Getpagesize()
				near := (len(bytes.TrimRight(log, "\x00"))/page + 4) * page
				d.spoilAt(d.logFile(file), near, logFileBytes-page)

				require.Contains(t, d.repair(), "the disk cannot read it")
				_, err = os.ReadFile(d.logFile(file))
				require.NoError(t, err)
				p = d.start("")
				require.Nil(t, a.sendUpTo(t, p, 100, 2000))
				a.requireAll(t, p)
			})
		})
	}
}

func TestDiskWithABadSectorIsMendedFromAReplica(t *testing.T) {
	eachAgingDisk(t, func(t *testing.T, d *agingDisk) {
		c := rig.New(t, client.Options{})
		namesrv := c.Start(rig.Server{Role: "namesrv", Binary: binary})
		common, slaveDir := "namesrvAddr="+namesrv.Addr(), t.TempDir()
		startBoth := func() (master, slave *process) {
			master = d.start(common + " brokerRole=SYNC_MASTER")
			c.Await("the master has registered", func() bool {
				info, err := client.NewNameServers(c.Client, []string{namesrv.Addr()}).ClusterInfo(t.Context())
				return err == nil && client.Masters(info)["b"] == master.Addr()
			})
			return master, start(t, slaveDir, smallFiles+common+" brokerRole=SLAVE brokerId=1")
		}
		master, slave := startBoth()
		c.Await("the slave follows", func() bool { return newAcked().sendUpTo(t, master, 1, 1) == nil })
		a := d.load(master)
		slave.stop(t)
		master.stop(t)
		d.spoil('x', d.logFile(0))
		master, _ = startBoth()
		a.requireAll(t, master)
	})
}

func TestDiskRepairDiscardsOnlyTheArchivedMessageOnABadSector(t *testing.T) {
	eachAgingDisk(t, func(t *testing.T, d *agingDisk) {
		p := d.start("")
		c := dialTool(t, p)
		c.must(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: topicName, ReadQueueNums: queues,
			WriteQueueNums: queues, Perm: 6, TopicFilterType: "SINGLE_TAG", Attributes: "+reserve.time=100"}, nil)
		a := newAcked()
		require.Nil(t, a.sendUpTo(t, p, 1, 2*os.Getpagesize()))
		require.Nil(t, a.sendUpTo(t, p, 5000, 2000))
		rig.New(t, client.Options{}).Await("the first log file has expired", func() bool {
			c.must(codec.ReqDeleteExpiredCommitLog, nil, nil)
			return errors.Is(os.Chtimes(d.logFile(0), time.Time{}, time.Unix(1, 0)), os.ErrNotExist)
		})
		p.stop(t)
		segments, err := filepath.Glob(d.store + "/compacted/" + topicName + "/0/*.seg")
		require.NoError(t, err)
		d.requireRepairLosesOnlyTheLargeMessage(a, segments[0])
	})
}

// An entry has 20 bytes. The one before the third page has only its tags code on that page.
func TestDiskWithABadSectorInAQueueLosesNoEntry(t *testing.T) {
	const entries, largeQueueFiles = 1500, "mappedFileSizeConsumeQueue=600000"
	page := os.Getpagesize()
	for name, at := range map[string]int{"first": 0, "middle": 2 * page, "last": entries * 20 / page * page} {
		for _, offline := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " page offline ", offline), func(t *testing.T) {
				eachAgingDisk(t, func(t *testing.T, d *agingDisk) {
					a, p := newAcked(), d.start(largeQueueFiles)
					c := dialTool(t, p)
					for i := range entries {
						require.True(t, a.send(t, c.Conn, sendRequest("pg", 0, "TAGS\x01t\x02", fmt.Append(nil, i))))
					}
					p.stop(t)
					d.spoilAt(fmt.Sprintf("%s/consumequeue/%s/0/%020d", d.store, topicName, 0), at)
					if offline {
						require.Contains(t, d.repair(), "damaged-queue")
					}
					h := codec.PullMessageHeader{ConsumerGroup: []byte("g"), SysFlag: codec.PullFlagSubscription,
						Subscription: []byte("t")}
					eachPulled(t, dialTool(t, d.start(largeQueueFiles)).Conn, h, func(rec *codec.Record) {
						delete(a.at, string(rec.Body))
					})
					require.Empty(t, a.at, "skipped messages")
				})
			})
		}
	}
}

// The broker has the file of units mapped when it meets the bad page, at which it is to add those of the rebuilt entries.
func TestDiskWithBadSectorsAtTheEndsOfAQueueAndItsUnitsLosesNoEntry(t *testing.T) {
	const entries, settings = 1500, "mappedFileSizeConsumeQueue=600000 enableConsumeQueueExt=true"
	page := os.Getpagesize()
	eachAgingDisk(t, func(t *testing.T, d *agingDisk) {
		a, p := newAcked(), d.start(settings)
		require.Nil(t, a.sendUpTo(t, p, entries*queues, 20))
		p.stop(t)
		for _, dir := range []string{"consumequeue", "consumequeue_ext"} { // a unit without a bit map has 20 bytes too
			d.spoilAt(fmt.Sprintf("%s/%s/%s/0/%020d", d.store, dir, topicName, 0), entries*20/page*page)
		}
		p = d.start(settings)
		require.Nil(t, a.sendUpTo(t, p, 100, 20))
		a.requireAll(t, p)
	})
}

// sendKeyed sends a message for each key in [from, to).
func (c tool) sendKeyed(from, to int) {
	for i := from; i < to; i++ {
		require.True(c.t, newAcked().send(c.t, c.Conn, sendRequest("pg", 0, fmt.Sprint("KEYS\x01", i, "\x02"), []byte("m"))))
	}
}

// awaitKeys waits until a query has found each key below n.
func (c tool) awaitKeys(n int) {
	h, found := codec.QueryMessageRequestHeader{Topic: topicName, MaxNum: 1, EndTimestamp: 1 << 60}, 0
	require.NoError(c.t, rig.Poll(20*time.Second, func() bool {
		for ; found < n; found++ {
			if h.Key = fmt.Sprint(found); c.ask(codec.ReqQueryMessage, &h, nil).Code != codec.RespSuccess {
				return false
			}
		}
		return true
	}), "a key is not found")
}

// spoilIndex indexes some keys, and makes a page of the first index file unreadable. It returns that file.
func (d *agingDisk) spoilIndex(settings string, keys, at int) string {
	p := d.start(settings)
	dialTool(d.t, p).sendKeyed(0, keys)
	p.stop(d.t)
	files, err := filepath.Glob(d.store + "/index/*")
	require.NoError(d.t, err)
	d.spoilAt(files[0], at/os.Getpagesize()*os.Getpagesize())
	return files[0]
}

// The slots fill four pages and the entries five more, because each message has two entries of 20 bytes.
func TestDiskWithABadSectorInTheIndexTakesSendsAndFindsKeys(t *testing.T) {
	page := os.Getpagesize()
	keys, settings := page/8, fmt.Sprintf("maxHashSlotNum=%d maxIndexNum=%d", page, page)
	for name, at := range map[string]int{"slots": 2 * page, "older entries": 6 * page, "last entries": 9 * page} {
		t.Run(name, func(t *testing.T) {
			d := newAgingDisk(t, "mkfs.ext4", "-b", "4096")
			file := d.spoilIndex(settings, keys, at)
			c := dialTool(t, d.start(settings+" flushDiskType=SYNC_FLUSH"))
			c.sendKeyed(keys, keys+10)
			if name != "older entries" { // only a query reads those
				require.NoError(t, rig.Poll(20*time.Second, func() bool {
					_, err := os.Stat(file)
					return errors.Is(err, os.ErrNotExist)
				}), "the index stays on the bad sector")
			}
			c.sendKeyed(keys+10, keys+20)
			c.awaitKeys(keys + 20)
		})
	}
}

func TestDiskRepairRebuildsAnIndexFileWithAnUnreadableHeader(t *testing.T) {
	const keys, settings = 150, "maxIndexNum=200"
	d := newAgingDisk(t, "mkfs.ext4", "-b", "4096")
	d.spoilIndex(settings, keys, 0)
	require.Contains(t, d.repair(), "damaged-index")
	dialTool(t, d.start(settings)).awaitKeys(keys)
}

func TestDiskWithBadSectorsInTheTimersFilesLosesNoTimerMessage(t *testing.T) {
	for _, file := range []string{"timerwheel", fmt.Sprintf("timerlog/%020d", 0), "config/timercheck"} {
		t.Run(file, func(t *testing.T) {
			d, a := newAgingDisk(t, "mkfs.ext4", "-b", "4096"), newAcked()
			p := d.start("")
			c := dialTool(t, p)
			for i := range 20 {
				name := fmt.Sprint("m", i)
				require.True(t, a.send(t, c.Conn, sendRequest("pg", 0, fmt.Sprintf("UNIQ_KEY\x01%s\x02TIMER_DELAY_MS\x01%d\x02",
					name, 100+300*i), []byte(name))))
			}
			require.NoError(t, rig.Poll(20*time.Second, func() bool { return delivered(p) > 0 }))
			p.stop(t)
			d.spoilAt(d.store+"/"+file, 0)
			p = d.start("")
			require.NoError(t, rig.Poll(20*time.Second, func() bool { return delivered(p) >= 20 && timerIdle(p) }))
			require.Len(t, readAll(t, p), 20)
			require.EqualValues(t, 20, delivered(p), "delivered twice")
			p.stop(t)
			if _, err := os.ReadFile(d.store + "/" + file); !errors.Is(err, os.ErrNotExist) {
				require.NoError(t, err, "the file is still on the bad sector")
			}
		})
	}
}

// After the kill, a start must read the bad sectors, so it needs the repair. The other members have what that discards.
func TestDiskOfAQuorumsMasterLosesNoMessageToABadSector(t *testing.T) {
	d, c := newAgingDisk(t, "mkfs.ext4", "-b", "4096"), rig.New(t, client.Options{})
	namesrv := c.Start(rig.Server{Role: "namesrv", Binary: binary})
	controller := c.Start(rig.Server{Role: "controller", Binary: binary}).Addr()
	settings := fmt.Sprintf(`namesrvAddr=%s controllerAddr=%s enableControllerMode=true totalReplicas=3 haAckRule=majority
		flushDiskType=SYNC_FLUSH`, namesrv.Addr(), controller)
	first := d.start(settings)
	c.AwaitInSync(controller, "b", 1)
	members := map[string]*process{}
	for range 2 {
		p := start(t, t.TempDir(), smallFiles+settings)
		members[p.Addr()] = p
	}
	require.Equal(t, first.Addr(), c.AwaitInSync(controller, "b", 3))
	a := newAcked()
	awaitMaster := func() (p *process) {
		c.AwaitWithin(time.Minute, "a master takes sends", func() bool {
			p = members[c.Replicas(controller, "b").MasterAddress]
			return p != nil && a.sendUpTo(t, p, queues, 20) == nil
		})
		return p
	}
	for range 2 { // the second large message is the last one
		require.Nil(t, a.sendUpTo(t, first, 40, 200))
		require.Nil(t, a.sendUpTo(t, first, 1, 2*os.Getpagesize()))
	}
	first.kill()
	d.spoil('x', d.logFile(0))
	a.requireAll(t, awaitMaster())

	require.Contains(t, d.repair(), "the disk cannot read it")
	first = d.start(settings)
	members = map[string]*process{first.Addr(): first}
	c.Await("the repaired member takes over", func() bool {
		return exec.Command(binary, "admin", "-n", namesrv.Addr(), "handover", "--broker", "b", "--to", "1").Run() == nil
	})
	a.requireAll(t, awaitMaster())
}
