package storage_test

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/inside"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/chans"
	"skylark/internal/vfs"
	"skylark/namesrv"
)

var sizeKeys = []string{"mappedFileSizeCommitLog", "mappedFileSizeConsumeQueue", "maxHashSlotNum", "maxIndexNum"}

func volumeOf(bytes int64) *vfs.MemFS {
	disk := vfs.NewMem()
	disk.SetLimit(bytes)
	return disk
}

func TestDefaultsWorkOnASmallVolume(t *testing.T) {
	for _, size := range []int64{512 << 20, 1 << 30} {
		synctest.Test(t, func(t *testing.T) {
			disk := volumeOf(size)
			b := Start(t, Setup{Virtual: true, FS: disk, Unset: sizeKeys, Prepare: func(*Broker) {
				files, _ := disk.List("/data/commitlog")
				require.Empty(t, files, "the sizes are recorded before the first file is made")
			}})
			b.CreateTopic("T", 1, 6)
			b.MustSend("T", 0, "KEYS\x01k\x02", "now")
			b.MustSend("T", 0, "TIMER_DELAY_SEC\x012\x02", "later")
			b.WaitQueue("T", 0, 2)
			require.Less(t, disk.UsedBytes(), size/4)

			Permitted(t, b.UpdateConfig("commitLogMaxBytes=100000000"))
			saved, err := vfs.ReadFile(disk, "/data/config/broker.properties")
			require.NoError(t, err)
			disk.SetLimit(0)
			b.Setup.Prepare = nil
			b = b.Kill()
			require.Len(t, b.All("T", 0), 2, "on a volume that has grown")
			b.Setup.Conf = string(saved)
			require.Len(t, b.Restart().All("T", 0), 2, "with the saved settings")
		})
	}
}

func TestLogFilesThatDoNotFitTheVolumeAreNamed(t *testing.T) {
	_, err := TryStart(t, Setup{FS: volumeOf(512 << 20), Conf: "mappedFileSizeCommitLog=1073741824\n"})
	require.ErrorContains(t, err, "mappedFileSizeCommitLog=1073741824")
	_, err = TryStart(t, Setup{FS: volumeOf(512 << 20), Unset: sizeKeys, Conf: "brokerRole=SYNC_MASTER"})
	require.ErrorContains(t, err, "mappedFileSizeCommitLog=1073741824")
	b := Start(t, Setup{FS: volumeOf(16 << 20), Conf: "mappedFileSizeCommitLog=8388608\n"})
	require.Contains(t, b.Log.String(), "mappedFileSizeCommitLog=8388608")
}

func TestStoreKeepsItsBrokerName(t *testing.T) {
	f := func(want string, confs ...string) {
		t.Helper()
		b := Start(t, Setup{FS: vfs.NewMem(), Unset: []string{"brokerName"}, Conf: confs[0], Hooks: inside.Hooks{Hostname: "h"}})
		b.CreateTopic("T", 1, 6)
		b.MustSend("T", 0, "", "m")
		for _, b.Setup.Conf = range confs[1:] {
			b.Setup.Hooks.Hostname += "x"
			b = b.Restart()
		}
		require.Equal(t, want, b.Options.Config.Broker().BrokerName)
		require.Equal(t, want != b.Setup.Hooks.Hostname, b.Defaults.NameIsInherited())
	}
	f("h", "", "", "")
	f("old-host", "brokerName=old-host", "", "") // as in earlier releases, only the topics tell
	f("second", "", "brokerName=second", "")
	f("hxx", "brokerName=one", "brokerName=two", "")
}

// nameServerConf starts a name server, and returns the setting that leads to it.
func nameServerConf(t *testing.T) string {
	ns, err := namesrv.New(namesrv.Options{Config: config.NewNamesrvSet(), FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		Listen: []string{"127.0.0.1:0"}})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
	return "namesrvAddr=" + ns.Addr().String() + "\n"
}

func TestACopiedStoreLeavesTheRoutesToItsOriginal(t *testing.T) {
	conf := nameServerConf(t)
	original := Start(t, Setup{FS: vfs.NewMem(), Unset: []string{"brokerName"}, Conf: conf + "brokerName=old-host"})
	<-original.Registered()
	b := Start(t, Setup{FS: vfs.NewMem(), Unset: []string{"brokerName"}, Conf: "brokerName=old-host"})
	b.CreateTopic("T", 1, 6)
	b.MustSend("T", 0, "", "m")
	master := func() string {
		members, _ := b.Registrar.Members()
		return members[0]
	}
	b.Setup.Conf = ""
	b = b.Restart() // a start on this host does not make the copy an original
	copied := b.Setup.FS.(*vfs.MemFS).CloneAll()
	for range 2 {
		b.Setup.Conf = conf
		b = b.Restart()
		<-b.Registered()
		b.Setup.FS = copied.CloneAll() // this one has given up the name
		require.Equal(t, original.AdvertisedAddr(), master())
		require.ErrorContains(t, b.Registrar.Ready(), "set brokerName")
	}
	// The original stays in the routes and does not answer, like one whose host has died.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	Permitted(t, original.UpdateConfig("listenPort="+port))
	b = b.Restart()
	require.Eventually(t, func() bool { return master() == b.AdvertisedAddr() }, 20*time.Second, 10*time.Millisecond)
}

func TestACopyKeepsItsMessagesReachableWhenItsOriginalReturns(t *testing.T) {
	disk := vfs.NewMem()
	s := Setup{FS: disk, Unset: []string{"brokerName"}, Conf: nameServerConf(t), Hooks: inside.Hooks{Hostname: "one"}}
	original := Start(t, s)
	original.CreateTopic("T", 1, 6)
	original.HangUpAndStop()
	s.FS, s.Hooks.Hostname = disk.CloneAll(), "two"
	b := Start(t, s)
	<-b.Registered()
	b.MustSend("T", 0, "", "only here")
	original = Start(t, original.Setup)
	<-original.Registered()
	b.Eventually(func() bool { b.Registrar.Renew(); return chans.Closed(b.Outdated()) })
	b = b.Kill()
	<-b.Registered()
	route, err := b.Registrar.Route("T")
	require.NoError(t, err)
	masters := map[string]string{}
	for _, d := range route.BrokerDatas {
		masters[d.BrokerName] = d.MasterAddr()
	}
	require.Equal(t, map[string]string{"one": original.AdvertisedAddr(), "two": b.AdvertisedAddr()}, masters)
	require.Len(t, b.All("T", 0), 1)
}

func TestSlaveTakesTheSizeOfItsMastersLogFiles(t *testing.T) {
	s := Start(t, Setup{FS: volumeOf(512 << 20), Unset: sizeKeys[:1], Conf: SlaveConf})
	point := func(m *Instance) { s.Cluster.MasterFound(m.Addr().String(), m.HAAddr().String()) }
	follow := func(m *Instance, reopen func(*Instance) *Instance, setAside int) {
		t.Helper()
		m.CreateTopic("T", 1, 6)
		for range 30 {
			m.MustSend("T", 0, "", strings.Repeat("x", 10_000))
		}
		point(m)
		s.Eventually(func() bool { return chans.Closed(s.Outdated()) })
		s = reopen(s)
		point(m)
		m.AwaitCopy(s)
		require.EqualValues(t, 30, s.Store().MaxOffset("T", 0))
		names, err := s.Setup.FS.List("/data")
		require.NoError(t, err)
		require.Equal(t, setAside, strings.Count(strings.Join(names, " "), "diverged-"))
	}
	follow(StartReplica(t, "mappedFileSizeCommitLog=65536"), (*Instance).Restart, 0)

	replaced := StartReplica(t, "mappedFileSizeCommitLog=102400")
	point(replaced)
	s.Eventually(func() bool { return strings.Contains(s.Log.String(), "may be the only copy") })
	require.EqualValues(t, 30, s.Store().MaxOffset("T", 0))
	follow(replaced, (*Instance).Kill, 1)

	require.ErrorContains(t, s.TakeLogSize(1<<30), "does not fit")
	require.NoError(t, s.Store().AbandonLog())
	s = s.Kill() // before a size is recorded
	follow(StartReplica(t, "mappedFileSizeCommitLog=32768"), (*Instance).Restart, 2)
}

func TestStoreDefaultsSurviveDamage(t *testing.T) {
	const file = "/data/config/storeDefaults"
	disk := volumeOf(512 << 20)
	b := Start(t, Setup{FS: disk, Unset: append([]string{"brokerName"}, sizeKeys...)})
	b.CreateTopic("T", 1, 6)
	b.MustSend("T", 0, "KEYS\x01k\x02", "m")
	b.WaitQueue("T", 0, 1)
	read := func() string {
		text, err := vfs.ReadFile(disk, file)
		require.NoError(t, err)
		return string(text)
	}
	good := read()
	f := func(text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			require.NoError(t, disk.Remove(file+part))
			if text != "" {
				require.NoError(t, vfs.WriteFileAtomic(disk, file+part, []byte(text), false))
			}
		}
		b = b.Restart()
		require.Len(t, b.All("T", 0), 1)
		require.Equal(t, good, read())
	}
	for _, text := range []string{"", "\x00\x00", "maxIndexNum=x"} {
		f(text, "")
		f(text, ".copy")
		f(text, "", ".copy")
	}
	f(strings.Replace(good, "brokerName=", "brokerName=x", 1), "")

	b.Stop()
	b.Setup.Conf = "brokerName=wrong\nmapperFileSizeBatchConsumeQueue=4600"
	b.Setup.Prepare = func(b *Broker) { b.Options.Listen = []string{"127.0.0.1:99999"} }
	_, err := TryStart(t, b.Setup)
	require.Error(t, err)
	require.Equal(t, good, read(), "after a failed start")
}

func TestRoutesFollowTheAddressSettings(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: nameServerConf(t)})
	<-b.Registered()
	b.CreateTopic("T", 1, 6)
	f := func(change, want string) {
		t.Helper()
		resp := b.UpdateConfig(change)
		Permitted(t, resp)
		require.Contains(t, resp.Remark, "routes lead to "+want+" at once")
		require.NotContains(t, resp.Remark, "after a restart")
		require.Eventually(t, func() bool {
			route, err := b.Registrar.Route("T")
			return err == nil && route.BrokerDatas[0].MasterAddr() == want
		}, 20*time.Second, time.Millisecond, "before the periodic registration: %s", change)
		b.Dial().MustSend("T", 0, "", "the bound port stays")
	}
	f("brokerIP1=localhost", config.WithPort("localhost", int(b.Addr().Port())))
	f("listenPort=32768", "localhost:32768")
	f("brokerIP1=::1\nlistenPort=32770", "[::1]:32770")
	require.Equal(t, codec.RespInvalidParameter, b.UpdateConfig("brokerIP1=localhost:1").Code)

	b = Start(t, Setup{FS: vfs.NewMem(), Conf: "advertiseAddr=127.0.0.1:7000"})
	Permitted(t, b.UpdateConfig("brokerIP1=localhost\nlistenPort=32768"))
	require.Equal(t, "127.0.0.1:7000", b.AdvertisedAddr())
}

// mountedFile is a file system on which /conf/broker.conf can be written, but not replaced.
type mountedFile struct {
	vfs.FS
	create error
}

func (m mountedFile) Create(name string) (vfs.File, error) {
	if m.create != nil && strings.HasPrefix(name, "/conf/") {
		return nil, m.create
	}
	return m.FS.Create(name)
}

func (m mountedFile) Rename(from, to string) error {
	if to == "/conf/broker.conf" {
		return syscall.EBUSY
	}
	return m.FS.Rename(from, to)
}

func TestSettingsAreSavedToAMountedFile(t *testing.T) {
	for _, create := range []error{nil, syscall.EROFS, syscall.EACCES} {
		disk := vfs.NewMem()
		require.NoError(t, disk.MkdirAll("/conf"))
		require.NoError(t, vfs.WriteFileAtomic(disk, "/conf/broker.conf", []byte("# mine\n"), false))
		b := Start(t, Setup{FS: mountedFile{disk, create}, Conf: "brokerConfigPath=/conf/broker.conf"})
		for _, line := range []string{"fileReservedTime=1000\n", "fileReservedTime=1\n"} {
			Permitted(t, b.UpdateConfig(line))
			text, err := vfs.ReadFile(disk, "/conf/broker.conf")
			require.NoError(t, err)
			require.Equal(t, "# mine\n"+line, string(text))
		}
		if create == nil {
			text, err := vfs.ReadFile(disk, "/conf/broker.conf.bak")
			require.NoError(t, err)
			require.Equal(t, "# mine\nfileReservedTime=1000\n", string(text))
		}
	}
}

func TestPopsOfAFormerNameComeBack(t *testing.T) {
	for _, reopen := range []func(*Instance) *Instance{(*Instance).Restart, (*Instance).Kill} {
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, "")
			b.CreateTopic("T", 1, 6)
			b.SendN("T", 0, 2)
			b.WaitQueue("T", 0, 2)
			open := b.PopN("T", 2, 10*time.Second)
			b.MustAck(open[0])
			b.Setup.Conf += "brokerName=renamed\nbrokerIP1=127.0.0.2\n"
			b = reopen(b)
			poll := func() []Popped {
				list, _ := PopAnswer(t, AwaitFor(t, b.Begin(PopRequest("T", -1, 2, time.Hour, 25*time.Second, nil)), time.Hour))
				return list
			}
			again := poll()
			require.Len(t, again, 1)
			require.Equal(t, open[1].Body, again[0].Body)
			require.Empty(t, poll())
			require.NotContains(t, b.Log.String(), "route of T", "the former name is not taken for another broker's")
			b = reopen(b)
			require.Empty(t, poll())
		})
	}
}
