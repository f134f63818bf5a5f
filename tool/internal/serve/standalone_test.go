package serve

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/ops"
	"skylark/internal/testkit/testconf"
	"skylark/reactor/engines"
	"skylark/standalone"
)

// Tools that ask for the settings see what a standalone system runs with.
func TestSettleStandalone(t *testing.T) {
	f := func(text, host, advertised, ip, store string) {
		t.Helper()
		set, ns := config.NewBrokerSet(), config.NewNamesrvSet()
		testconf.Load(t, set, text)
		dir := t.TempDir()
		require.NoError(t, settleStandalone(set, ns, dir, host))
		if store == "" {
			store = filepath.Join(dir, "store")
		}
		require.Equal(t, []string{advertised, ip, store}, []string{set.Own().AdvertiseAddr, set.Broker().BrokerIP1,
			set.Store().StorePathRootDir})
		require.Contains(t, set.Describe(), "\nstorePathRootDir="+store+"\n")
		require.Contains(t, ns.Describe(), "kvConfigPath="+filepath.Join(dir, "namesrv", "kvConfig.json")+"\n")
		if ip != "" {
			require.Contains(t, set.Describe(), "brokerIP1="+ip+"\n")
		}
	}
	f("brokerName=a\n", "", "", "127.0.0.1", "")
	f("brokerName=a\n", "mq.example", "mq.example:10911", "", "")
	f("brokerIP1=10.0.0.1\nstorePathRootDir=/var/store\n", "", "", "10.0.0.1", "/var/store")
}

func TestDoctorKnowsThePackagedStandaloneServer(t *testing.T) {
	unit, err := os.ReadFile("../../../deploy/package/skylark.service.in")
	require.NoError(t, err)
	require.Contains(t, string(unit), "WorkingDirectory="+filepath.Dir(packagedStandaloneData)+"\n")
	require.Equal(t, "/var/lib/skylark/data", new(doctorFlags).standaloneData("/etc/skylark/standalone.conf"))
	require.Equal(t, "/d", (&doctorFlags{data: "/d"}).standaloneData("/etc/skylark/standalone.conf"))
	require.Empty(t, new(doctorFlags).standaloneData("/etc/skylark/broker.conf"))
}

func TestChangedSettingIsKeptOrSaidNotToBe(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	log := slog.New(slog.DiscardHandler)
	load := func(set *config.Set, kept string, settings ...string) *config.Set {
		args := &config.File{Name: "command line"}
		for _, setting := range settings {
			require.NoError(t, addSetting(args, setting))
		}
		if kept == "" {
			require.NoError(t, loadSources(set, "", config.Sources{Args: args}, log))
		} else {
			require.NoError(t, loadKept(set, "", kept, config.Sources{Args: args}, log))
		}
		return set
	}
	set := load(config.NewBrokerSet(), "d/broker.properties", "fileReservedTime=1", "mappedFileSizeCommitLog=16777216")
	ns := load(config.NewNamesrvSet(), "")
	require.NoError(t, settleStandalone(set, ns, "d", ""))
	sys, err := standalone.Start(standalone.Options{Namesrv: ns, Broker: set, NewEngine: engines.ByName("std", log), Log: log,
		NamesrvListen: []string{"127.0.0.1:0"}, BrokerListen: []string{"127.0.0.1:0"}})
	require.NoError(t, err)
	defer func() { require.NoError(t, sys.Close(t.Context())) }()
	c := client.New(client.Options{})
	defer c.Close()
	f := func(addr string, code int, key, value, remark string) {
		t.Helper()
		resp, err := c.Do(t.Context(), addr, ops.SettingRequest(code, key, value))
		require.NoError(t, err)
		require.Regexp(t, remark, resp.Remark)
	}
	f(sys.BrokerAddr(), codec.ReqUpdateBrokerConfig, "flushDiskType", "SYNC_FLUSH", "^after a restart: flushDiskType$")
	f(sys.BrokerAddr(), codec.ReqUpdateBrokerConfig, "fileReservedTime", "2", "^not kept .* command line overrides")
	f(sys.NamesrvAddr(), codec.ReqUpdateNamesrvConfig, "orderMessageEnable", "true", "^not kept .* not started with -c")

	code, printed, logged := run(t, "standalone -data d -p")
	require.Zero(t, code, logged)
	require.Contains(t, printed, "flushDiskType=SYNC_FLUSH\n")
	require.Contains(t, printed, "enablePropertyFilter=true\n")
}

func TestConfinedBrokerWarnsOfItsOpenNameServer(t *testing.T) {
	confined := filepath.Join(t.TempDir(), "namesrv.conf")
	require.NoError(t, os.WriteFile(confined, []byte("bindAddress=127.0.0.1\n"), 0o600))
	for args, warns := range map[string]bool{"bindAddress=127.0.0.1": true, "bindAddress=0.0.0.0": false,
		"--namesrv-conf " + confined + " bindAddress=127.0.0.1": false} {
		code, _, stderr := run(t, "standalone -p --data "+t.TempDir()+" "+args)
		require.Zero(t, code, stderr)
		require.Equal(t, warns, strings.Contains(stderr, "still listens on all addresses"), args)
	}
}
