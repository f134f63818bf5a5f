package javaoracle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/internal/testkit/launch"
)

// The releases of RocketMQ that the tests run.
const (
	Version55 = "5.5.1" // the default
	Version53 = "5.3.3" // the source of the golden files
	Version49 = "4.9.7" // the newest 4.9 whose server is published
)

const (
	startTimeout = 120 * time.Second
	stopTimeout  = 90 * time.Second // a broker of 5.5 waits half a minute for its sleeping threads
)

// Server is what the Java processes of one name server and broker are started with.
type Server struct {
	// Version is the release, Version55 if empty.
	Version string
	// CacheDir holds the jars, in a directory for each version.
	CacheDir string
	// Dir is the working directory: conf, home, store and the logs of the processes.
	Dir string
	// Bind is the address the processes listen on, "127.0.0.1" if empty.
	Bind string
	// Advertise is the address the broker tells the name server, Bind if empty.
	Advertise string
	// Namesrv is the address of the name server for the broker: host:port, Bind:NamesrvPort if empty.
	Namesrv string
	// NamesrvPort and BrokerPort are the listening ports; the broker also takes BrokerPort-2 and
	// BrokerPort+1.
	NamesrvPort, BrokerPort int
	// Properties go over the broker's defaults of brokerProperties, under Java's names.
	Properties map[string]string
	// JVMFlags are further flags of both processes, such as -Drocketmq.serialize.type=ROCKETMQ.
	JVMFlags []string
	// HeapMiB is the heap of each process, 512 if 0.
	HeapMiB int
}

// brokerProperties are the settings of a test broker: small files, quick transaction checks, every feature
// on.
var brokerProperties = map[string]string{
	"brokerClusterName": "DefaultCluster", "brokerName": "broker-a", "brokerId": "0",
	"brokerRole": "ASYNC_MASTER", "mappedFileSizeCommitLog": "67108864", "mappedFileSizeConsumeQueue": "600000",
	"maxHashSlotNum": "100000",
	"maxIndexNum":    "400000", "autoCreateTopicEnable": "true", "autoCreateSubscriptionGroup": "true",
	"enablePropertyFilter": "true", "transactionTimeOut": "3000", "transactionCheckInterval": "3000",
	"traceTopicEnable": "true", "diskMaxUsedSpaceRatio": "95", "brokerFastFailureEnable": "false",
	"sendMessageThreadPoolNums": "4", "timerWheelEnable": "true",
	"recallMessageEnable": "true", "popResponseReturnActualRetryTopic": "false",
	"timerFlushIntervalMs": "10000", // each flush compares the whole wheel, byte by byte
}

// StartNamesrv starts the name server and waits until it listens.
func (s Server) StartNamesrv(ctx context.Context) (*launch.Process, error) {
	conf := map[string]string{
		"listenPort": strconv.Itoa(s.NamesrvPort), "orderMessageEnable": "true",
		"kvConfigPath":    filepath.Join(s.Dir, "kvConfig.json"),
		"configStorePath": filepath.Join(s.Dir, "namesrv.properties"),
	}
	conf["bindAddress"] = s.bind()
	return s.start(ctx, "namesrv", "org.apache.rocketmq.namesrv.NamesrvStartup", conf, s.NamesrvPort)
}

// StartBroker starts the broker and waits until it listens.
func (s Server) StartBroker(ctx context.Context) (*launch.Process, error) {
	conf := maps.Clone(brokerProperties)
	conf["brokerIP1"], conf["brokerIP2"] = cmp.Or(s.Advertise, s.bind()), s.bind()
	conf["namesrvAddr"] = cmp.Or(s.Namesrv, net.JoinHostPort(s.bind(), strconv.Itoa(s.NamesrvPort)))
	conf["listenPort"] = strconv.Itoa(s.BrokerPort)
	conf["haListenPort"] = strconv.Itoa(s.BrokerPort + 1)
	conf["storePathRootDir"] = filepath.Join(s.Dir, "store")
	conf["storePathCommitLog"] = filepath.Join(s.Dir, "store", "commitlog")
	conf["bindAddress"] = s.bind()
	maps.Copy(conf, s.Properties)
	return s.start(ctx, "broker", "org.apache.rocketmq.broker.BrokerStartup", conf, s.BrokerPort)
}

// StartController starts a controller that is alone in its group, "g", as member n0, and waits until it listens on port. It
// leads after some seconds. Properties go over its settings.
func (s Server) StartController(ctx context.Context, port int) (*launch.Process, error) {
	conf := map[string]string{
		"controllerDLegerGroup": "g", "controllerDLegerSelfId": "n0", "bindAddress": s.bind(),
		"controllerDLegerPeers": "n0-" + net.JoinHostPort(s.bind(), strconv.Itoa(port)),
		"controllerStorePath":   filepath.Join(s.Dir, "controller"), "mappedFileSize": "1048576",
		"configStorePath": filepath.Join(s.Dir, "controller.properties"), "rocketmqHome": s.Dir,
	}
	maps.Copy(conf, s.Properties)
	return s.start(ctx, "controller", "org.apache.rocketmq.controller.ControllerStartup", conf, port)
}

func (s Server) bind() string {
	return cmp.Or(s.Bind, "127.0.0.1")
}

func (s Server) start(ctx context.Context, name, class string, conf map[string]string, port int) (
	*launch.Process, error,
) {
	lib, err := Jars(ctx, s.CacheDir, cmp.Or(s.Version, Version55))
	if err != nil {
		return nil, err
	}
	var text strings.Builder
	for _, k := range slices.Sorted(maps.Keys(conf)) {
		fmt.Fprintf(&text, "%s=%s\n", k, conf[k])
	}
	confFile, err := s.writeConf(name+".conf", []byte(text.String()))
	if err != nil {
		return nil, err
	}
	heap := cmp.Or(s.HeapMiB, 512)
	args := []string{fmt.Sprintf("-Xms%dm", heap), fmt.Sprintf("-Xmx%dm", heap), "-XX:+UseSerialGC",
		"-XX:MaxDirectMemorySize=1g", "-Duser.home=" + filepath.Join(s.Dir, "home"),
		"-Drocketmq.home.dir=" + s.Dir, noTLS, "-Dio.netty.tryReflectionSetAccessible=true"}
	args = append(append(args, moduleFlags...), s.JVMFlags...)
	args = append(args, "-cp", filepath.Join(s.Dir, "conf")+":"+lib+"/*", class, "-c", confFile)
	return s.run(ctx, name, port, args)
}

// writeConf makes the directories of a process, and returns the path of its configuration file.
func (s Server) writeConf(name string, text []byte) (string, error) {
	file := filepath.Join(s.Dir, "conf", name)
	return file, cmp.Or(os.MkdirAll(filepath.Join(s.Dir, "home"), 0o755), os.MkdirAll(filepath.Dir(file), 0o755),
		os.WriteFile(file, text, 0o644))
}

// noTLS saves a server the RSA keys of its self-signed certificates, which take most of its start.
const noTLS = "-Dtls.server.mode=disabled"

// moduleFlags open what the servers reach into on a JDK with modules.
var moduleFlags = []string{
	"--add-opens=java.base/java.nio=ALL-UNNAMED", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
	"--add-opens=java.base/java.lang=ALL-UNNAMED", "--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED",
	"--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED", "--add-exports=java.base/sun.nio.ch=ALL-UNNAMED",
}

// run starts a JVM and waits until it listens.
func (s Server) run(ctx context.Context, name string, port int, args []string) (*launch.Process, error) {
	cmd := launch.Detached(exec.Command("java", args...))
	cmd.Dir, cmd.Env = s.Dir, append(os.Environ(), "ROCKETMQ_HOME="+s.Dir)
	p, err := launch.Command(filepath.Join(s.Dir, name+".log"), cmd)
	if err != nil {
		return nil, fmt.Errorf("javaoracle: start %s: %w", name, err)
	}
	p.ReadyTimeout, p.StopTimeout, p.AnyExit = startTimeout, stopTimeout, true
	if err := p.AwaitPort(ctx, net.JoinHostPort(s.bind(), strconv.Itoa(port))); err != nil {
		return p, errors.Join(fmt.Errorf("javaoracle: %s: %w", name, err), p.Kill())
	}
	return p, nil
}
