package secureinit

import (
	"cmp"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/admin"
	"skylark/bench"
	"skylark/config"
	"skylark/proxy"
	"skylark/reactor/engines"
	"skylark/standalone"
)

func TestFilesProtectASystem(t *testing.T) {
	dir, data := filepath.Join(t.TempDir(), `käy s\密`), t.TempDir()
	require.NoError(t, Write(Options{Dir: dir, Admin: "root", Days: 1}))
	load := func(set *config.Set, name string, keysAndValues ...string) *config.Set {
		file, err := config.LoadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		warnings, err := set.Load(file)
		require.NoError(t, err)
		require.Empty(t, warnings)
		for i := 0; i < len(keysAndValues); i += 2 {
			set.Override(keysAndValues[i], keysAndValues[i+1])
		}
		return set
	}
	load(config.NewControllerSet(), "controller.conf")
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	sys, err := standalone.Start(standalone.Options{
		Namesrv: load(config.NewNamesrvSet(), "namesrv.conf", "kvConfigPath", data+"/kv.json"),
		Broker: load(config.NewBrokerSet(), "broker.conf", "storePathRootDir", data, "brokerName", "b",
			"brokerIP1", "127.0.0.1", "brokerIP2", "127.0.0.1", "mappedFileSizeCommitLog", "16777216"),
		NamesrvListen: []string{"127.0.0.1:0"}, BrokerListen: []string{"127.0.0.1:0"},
		NewEngine: engines.ByName("std", log), Log: log})
	require.NoError(t, err)
	defer func() { require.NoError(t, sys.Close(t.Context())) }()

	var report strings.Builder
	produce := func(flags ...string) error {
		report.Reset()
		args := []string{"produce", "-n", sys.NamesrvAddr(), "-count", "10", "-json", "-"}
		return bench.Main(t.Context(), append(args, flags...), &report, io.Discard)
	}
	profile := "--profile=" + filepath.Join(dir, "admin.profile")
	require.NoError(t, produce(profile))
	require.Contains(t, report.String(), `"failed_messages": 0,`)
	require.Error(t, produce(), "without TLS")
	require.NoError(t, produce(profile, "--secret-key=wrong"))
	require.Contains(t, report.String(), `"failed_messages": 10,`)

	file, err := config.LoadProxyFile(filepath.Join(dir, "rmq-proxy.json"))
	require.NoError(t, err)
	proxySet := config.NewProxySet()
	warnings, err := proxySet.Load(file)
	require.NoError(t, err)
	require.Empty(t, warnings)
	for key, value := range map[string]string{"namesrvAddr": sys.NamesrvAddr(), "bindAddress": "127.0.0.1",
		"grpcServerPort": "0", "remotingListenPort": "0"} {
		proxySet.Override(key, value)
	}
	p, err := proxy.Start(proxy.Options{Config: proxySet, NewEngine: engines.ByName("std", log), Log: log})
	require.NoError(t, err)
	defer func() { require.NoError(t, p.Close(t.Context())) }()
	require.NoError(t, produce(profile, "-n", p.RemotingAddr()))
	require.Contains(t, report.String(), `"failed_messages": 0,`)

	undo := []string{"handover", "--broker=b", "-n", sys.NamesrvAddr(), "--undo", profile}
	require.NoError(t, admin.Main(t.Context(), undo, io.Discard, io.Discard))
	require.Error(t, admin.Main(t.Context(), append(undo, "--tls-cert=", "--tls-key="), io.Discard, io.Discard),
		"a write at the name server needs a certificate")
}

func TestSecretsArePrivateAndNeverReplaced(t *testing.T) {
	o := Options{Dir: t.TempDir(), Admin: "admin", Days: 1}
	require.NoError(t, Write(o))
	for _, name := range []string{"ca.key", "server.key", "admin.key", "broker.conf", "admin.profile", "tools.yml"} {
		before, err := os.Stat(filepath.Join(o.Dir, name))
		require.NoError(t, err)
		require.EqualValues(t, 0o600, before.Mode().Perm(), name)
	}
	require.ErrorContains(t, Write(o), "is not empty")
}

func TestBadOptionsWriteNothing(t *testing.T) {
	for want, o := range map[string]Options{
		"--admin": {Admin: "a\naclEnable=false", Days: 1},
		"--days":  {Admin: "a"},
		"--hosts": {Admin: "a", Days: 1, Hosts: []string{"mq:9876"}},
	} {
		o.Dir = filepath.Join(t.TempDir(), "secure")
		require.ErrorContains(t, Write(o), want)
		require.NoDirExists(t, o.Dir)
	}
}

func TestServersGroupReadsOnlyItsFiles(t *testing.T) {
	gid := cmp.Or(os.Getegid(), 65532) // root can give files to any group
	top := t.TempDir()
	require.NoError(t, Write(Options{Dir: top + "/etc/secure", Admin: "admin", Days: 1, Group: strconv.Itoa(gid)}))
	f := func(mode os.FileMode, names ...string) {
		t.Helper()
		for _, name := range names {
			info, err := os.Stat(filepath.Join(top, "etc/secure", name))
			require.NoError(t, err)
			require.Equal(t, mode, info.Mode().Perm(), name)
			require.EqualValues(t, gid, info.Sys().(*syscall.Stat_t).Gid, name)
		}
	}
	f(0o750, ".", "..")
	f(0o640, "server.key", "broker.conf", "namesrv.conf", "controller.conf", "rmq-proxy.json")
	f(0o644, "server.pem", "ca.pem")
	f(0o600, "ca.key", "admin.key", "admin.profile", "tools.yml")
	require.ErrorContains(t, Write(Options{Dir: top + "/x", Admin: "admin", Days: 1, Group: "no such group"}), "--group")
	require.NoDirExists(t, top+"/x")
}

func TestClosedParent(t *testing.T) {
	parent := t.TempDir()
	o := Options{Dir: filepath.Join(parent, "secure")}
	require.NoError(t, os.Chmod(parent, 0o700))
	require.Empty(t, o.ClosedParent(), "without a group only the owner reads the files")
	o.Group = strconv.Itoa(os.Getgid())
	require.Equal(t, parent, o.ClosedParent())
	require.NoError(t, os.Chmod(parent, 0o711))
	require.NotEqual(t, parent, o.ClosedParent())
}
