package serve

import (
	"encoding/binary"
	"log/slog"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/cmdline"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/standalone"
)

// configInput is a command line with its surroundings, and the expected result. @ stands for the home directory, which is
// also the working directory.
type configInput struct {
	name, args, file, javaOpt string
	dirs                      []string
	prints, warns, refuses    string
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

var configInputs = []configInput{
	{name: "id from the controller", file: "brokerId = -1\nbrokerRole=SLAVE\nenableControllerMode = true\ncontrollerAddr=a:1",
		prints: "brokerId=0"},
	{name: "slave without id", file: "brokerId=-1\nbrokerRole=SLAVE", refuses: "above 0"},
	{name: "master with id", file: "brokerId=1", warns: "brokerRole=SLAVE"},
	{name: "short hours", file: "deleteWhen=4; 16", prints: "deleteWhen=04;16"},
	{name: "empty number", file: "listenPort=", prints: "listenPort=10911", warns: "listenPort"},
	{name: "replaced value", args: "broker -c conf listenPort=7000", file: "listenPort=PORT", prints: "listenPort=7000"},
	{name: "any order", args: "broker -n 127.0.0.1:9876 autoCreateTopicEnable=true -c conf", file: "brokerName=x",
		prints: "brokerName=x"},
	{name: "long options", args: "broker --configFile conf --namesrvAddr=a:1 --printImportantConfig",
		prints: "namesrvAddr=a:1"},
	{name: "proxy", args: "broker --enable-proxy grpcServerPort=70000", refuses: "grpcServerPort"},
	{name: "proxy file", args: "proxy -pc conf -n b:2", file: `{"nameSrvAddr": "a:1"}`, prints: "namesrvAddr=b:2"},
	{name: "proxy mode", args: "proxy --proxyMode remote", refuses: "proxyMode=remote: want one of"},
	{name: "local proxy", args: "proxy -pm local -bc conf", file: "brokerName=x", prints: "brokerName=x"},
	{name: "local proxy without its file", args: "proxy -pm local -bc none", refuses: "none: no such file"},
	{name: "cluster key", args: "proxy -pm local -bc conf remotingListenPort=1", warns: "no effect in local mode"},
	{name: "commas", file: "namesrvAddr=127.0.0.1:9876,127.0.0.1:9877", refuses: "semicolon"},
	{name: "derived port", args: "broker -c conf listenPort=20911", prints: "haListenPort=20912"},
	{name: "derived once", args: "broker -c conf brokerId=1", file: "brokerRole=SLAVE",
		prints: "accessMessageInMemoryMaxRatio=30"},
	{name: "no file", args: "namesrv", prints: "configStorePath=@/namesrv/namesrv.properties"},
	{name: "arguments only", args: "controller reactor=std", prints: "configStorePath=@/controller/controller.properties"},
	{name: "standalone store", args: "standalone -data d", prints: "storePathRootDir=@/d/store"},
	{name: "standalone filter", args: "standalone enablePropertyFilter=false", prints: "enablePropertyFilter=false"},
	{name: "standalone -n", args: "standalone -n a:1", prints: "namesrvAddr=127.0.0.1:9876", warns: "namesrvAddr=a:1"},
	{name: "standalone port", args: "standalone -namesrv-port 99999", refuses: "-namesrv-port"},
	{name: "UTF-16LE", file: inUTF16(binary.LittleEndian, "\ufeffbrokerName=x\r\n"), prints: "brokerName=x"},
	{name: "UTF-16BE", file: inUTF16(binary.BigEndian, "\ufeffbrokerName=x\r\n"), prints: "brokerName=x"},
	{name: "appended UTF-16", file: "a=b\n" + inUTF16(binary.LittleEndian, "brokerName=x"), refuses: "UTF-16"},
	{name: "new Chinese path", file: "storePathRootDir=数据", prints: "storePathRootDir=数据"},
	{name: "GBK comment", file: "# \xca\xfd\xbe\xdd\nstorePathRootDir=数据", prints: "storePathRootDir=数据"},
	{name: "GBK comment and Java's data", file: "# \xca\xfd\nstorePathRootDir=数据", dirs: []string{"æ\u0095°æ\u008d®/commitlog"},
		prints: "storePathRootDir=æ\u0095°æ\u008d®", warns: "storePathRootDir"},
	{name: "byte order mark and GBK", file: "\ufeffbrokerName=数据\n!\xca\xfd", prints: "brokerName=数据"},
	{name: "GBK value", file: "storePathRootDir=\xca\xfd", prints: "storePathRootDir=Êý", warns: "GBK"},
	{name: "GBK that is valid UTF-8", file: "#\xca\xfd\nstorePathRootDir=\xc4\xbf\xc2\xbc", warns: "GBK"},
	{name: "GBK argument", args: "broker brokerName=\xca\xfd", warns: "GBK"},
	{name: "GBK comment in JSON", args: "proxy -pc conf", file: "// \xca\xfd\n{\"proxyName\": \"数据\"}", prints: "proxyName=数据"},
	{name: "GBK value in JSON", args: "proxy -pc conf", file: "{\"proxyName\": \"\xca\xfd\"}", warns: "GBK"},
	{name: "garbled path", file: "storePathRootDir=数据", dirs: []string{"æ\u0095°æ\u008d®/commitlog"},
		prints: "storePathRootDir=æ\u0095°æ\u008d®", warns: "storePathRootDir"},
	{name: "both paths", file: "storePathRootDir=é", dirs: []string{"??/x", "é/x"}, prints: "storePathRootDir=é", warns: "??"},
	{name: "comment", file: "storePathRootDir=s # messages", prints: "storePathRootDir=s # messages", warns: "comment"},
	{name: "comment after number", file: "fileReservedTime=48 # hours", refuses: "comment"},
	{name: "quotes", file: `brokerName="broker-a"`, prints: `brokerName="broker-a"`, warns: "brokerName"},
	{name: "variable", file: "storePathRootDir=${user.home}/store", warns: "storePathRootDir=${user.home}/store: variables"},
	{name: "tilde", args: "namesrv kvConfigPath=~/kv", warns: "kvConfigPath"},
	{name: "home", javaOpt: "-Xmx512m -Duser.home=data -Dfile.encoding=UTF-8", prints: "storePathRootDir=data/store"},
	{name: "controller's home", args: "controller", javaOpt: `-Duser.home="a b"`,
		prints: "controllerStorePath=a b/DledgerController"},
	{name: "data in real home", javaOpt: "-Duser.home=data", dirs: []string{"store/x"}, prints: "storePathRootDir=@/store",
		warns: "user.home"},
	{name: "data in two homes", javaOpt: "-Duser.home=data", dirs: []string{"store/x", "data/store/x"}, refuses: "both"},
	{name: "ratio", javaOpt: "-Drocketmq.broker.diskSpaceWarningLevelRatio=0.88", prints: "diskSpaceWarningLevelRatio=88"},
	{name: "other property", javaOpt: "-DbrokerName=x", warns: "-DbrokerName"},
	{name: "TLS", file: "tls.server.mode=enforcing", prints: "tls.server.mode=enforcing"},
	{name: "TLS property", file: "tls.server.mode=permissive", javaOpt: "-Dtls.server.mode=enforcing",
		prints: "tls.server.mode=enforcing"},
	{name: "quoted options", args: "namesrv", javaOpt: `"-Xmx1g -Dtls.enable=true -server"`, prints: "tls.enable=true"},
	{name: "TLS file", args: "controller", javaOpt: "-Dtls.config.file=conf", file: "tls.server.certPath=x",
		warns: "conf:1: tls.server.certPath"},
	{name: "no TLS file", javaOpt: "-Dtls.config.file=missing", warns: "no such file"},
	{name: "key password", javaOpt: "-Dtls.server.keyPassword=x", prints: "tls.server.keyPassword=******"},
	{name: "cluster key password", file: "tls.cluster.keyPassword=x", prints: "tls.cluster.keyPassword=******"},
	{name: "client certificates in test mode", file: "tls.server.need.client.auth=require", refuses: "tls.test.mode.enable"},
	{name: "no certificate", file: "tls.server.mode=enforcing\ntls.test.mode.enable=false", refuses: "tls.server.certPath"},
	{name: "no cluster certificate", file: "tls.cluster.mode=accept", refuses: "tls.cluster.certPath"},
	{name: "TLS disabled", file: "tls.server.certPath=x\ntls.server.mode=disabled", warns: "tls.server.certPath"},
	{name: "ACL", file: "aclEnable=true", prints: "aclEnable=true"},
	{name: "pasted ACL", file: "\u00a0aclEnable=true", prints: "aclEnable=true"},
	{name: "ACL as a system property", javaOpt: "-DaclEnable=true", prints: "aclEnable=true"},
	{name: "ACL 2", args: "standalone authenticationEnabled=true", prints: "authenticationEnabled=true"},
	{name: "tiers", file: "messageStorePlugIn=org.apache.rocketmq.tieredstore.TieredMessageStore",
		refuses: "messageStorePlugIn"},
	{name: "RocksDB", file: "storeType=combine", warns: "storeType"},
	{name: "checksum", file: "enabledAppendPropCRC=true", prints: "enabledAppendPropCRC=true"},
	{name: "metrics", file: "metricsExporterType=PROM", prints: "metricsExporterType=PROM"},
	{name: "controller off", args: "namesrv controllerDLegerGroup=g", warns: "enableControllerInNamesrv"},
}

func run(t *testing.T, line string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	code = cmdline.Main(t.Context(), cmdline.Root(Servers()...), strings.Fields(line), &out, &errs)
	return code, out.String(), errs.String()
}

func TestConfigInputs(t *testing.T) {
	for _, in := range configInputs {
		t.Run(in.name, func(t *testing.T) {
			home := t.TempDir()
			t.Chdir(home)
			t.Setenv("HOME", home)
			for _, name := range []string{"JAVA_OPT", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"} {
				t.Setenv(name, "")
			}
			t.Setenv("JAVA_OPT_EXT", in.javaOpt)
			require.NoError(t, os.WriteFile("conf", []byte(in.file), 0o644))
			for _, dir := range in.dirs {
				require.NoError(t, os.MkdirAll(dir, 0o755))
			}
			if in.args == "" {
				in.args = "broker -c conf"
			}
			code, printed, logged := run(t, in.args+" -p")
			if in.refuses != "" {
				require.NotZero(t, code)
				_, refusal, _ := strings.Cut("\n"+logged, "\nskylark ")
				require.Contains(t, refusal, in.refuses)
				return
			}
			require.Zero(t, code, logged)
			require.Contains(t, printed, strings.ReplaceAll(in.prints, "@", home)+"\n")
			require.Contains(t, logged, in.warns)
			require.Equal(t, in.warns != "", strings.Contains(logged, "WARN"), logged)
		})
	}
}

func TestUpdateChangesOnlyItsKeysInTheFile(t *testing.T) {
	t.Chdir(t.TempDir())
	const text = "# ours\nbindAddress=127.0.0.1\nlistenPort=0\nkvConfigPath=kv.json\n"
	require.NoError(t, os.WriteFile("conf", []byte(text), 0o644))
	set := config.NewNamesrvSet()
	f := &flags{cmd: &cobra.Command{}, file: "conf", log: "error"}
	log, settings, err := f.parse([]string{"orderMessageEnable=true"})
	require.NoError(t, err)
	_, err = f.load(set, settings, log)
	require.NoError(t, err)
	ns, err := namesrv.New(namesrv.Options{Config: set, Log: log})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	defer ns.Close(t.Context())
	c := client.New(client.Options{})
	defer c.Close()
	require.NoError(t, os.WriteFile("conf", []byte(text+"# edited since\n"), 0o644))

	req := codec.NewRequest(codec.ReqUpdateNamesrvConfig)
	req.Body = []byte("clusterTest=true")
	answer, err := c.Do(t.Context(), ns.Addr().String(), req)
	require.NoError(t, err)
	require.Contains(t, answer.Remark, "clusterTest has no effect")
	req.Body = []byte("useTLS=true")
	_, err = c.Do(t.Context(), ns.Addr().String(), req)
	require.ErrorContains(t, err, "useTLS")
	saved, err := os.ReadFile("conf")
	require.NoError(t, err)
	require.Equal(t, text+"# edited since\nclusterTest=true\n", string(saved))
}

func TestEmbeddedServersRefuseProtection(t *testing.T) {
	disk, log := vfs.NewMem(), slog.New(slog.DiscardHandler)
	withTLS := func(set *config.Set) *config.Set {
		set.Override("tls.server.mode", "enforcing")
		set.Override("tls.test.mode.enable", "false")
		return set
	}
	_, err := namesrv.New(namesrv.Options{Config: withTLS(config.NewNamesrvSet()), FS: disk, Log: log})
	require.ErrorContains(t, err, "tls.server.mode")
	_, err = controller.New(controller.Options{Config: withTLS(config.NewControllerSet()), FS: disk, Log: log})
	require.ErrorContains(t, err, "tls.server.mode")
	_, err = standalone.Start(standalone.Options{Namesrv: config.NewNamesrvSet(), Broker: withTLS(config.NewBrokerSet()),
		NamesrvListen: []string{"127.0.0.1:0"}, FS: disk, Log: log})
	require.ErrorContains(t, err, "tls.server.mode")
	_, err = broker.New(broker.Options{Config: withTLS(config.NewBrokerSet()), FS: disk, Log: log})
	require.ErrorContains(t, err, "tls.server.mode")
	names, err := disk.List("/")
	require.NoError(t, err)
	require.Empty(t, names)
}
