// Skylark is a message broker that takes the place of Apache RocketMQ's name server and broker.
//
//	skylark standalone   name server and broker in one process, data under ./data
//	skylark namesrv      name server (also as mqnamesrv)
//	skylark broker       broker (also as mqbroker)
//	skylark controller   controller: broker ids and election of masters (also as mqcontroller)
//	skylark proxy        gRPC service and one address for remoting clients (also as mqproxy)
//	skylark bench        load against any RocketMQ broker
//	skylark admin        topics, groups, messages, users and the diagnosis of lag
//	skylark mqadmin      the same with the commands of Java's mqadmin (also as mqadmin)
//	skylark console      the web console alone, also for a Java cluster
//	skylark store        verify, dump, repair, rebuild or import the store of a stopped broker
//	skylark migrate      check what the takeover of a Java broker needs, or export its RocksDB tables
//	skylark secure init  certificates, an administrator and the configuration lines for them
//	skylark doctor       check the host and the advertised addresses
//	skylark version
//
// namesrv, broker and controller take the flags of Java's start scripts: -c FILE, -n ADDRS, -p, -m.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"skylark/internal/buildinfo"
)

// command is one sub-command; it returns when it has stopped.
type command struct {
	name  string
	about string
	run   func(args []string) error
}

// commands in the order of the usage text.
var commands = []command{
	{"standalone", "name server and broker in one process", runStandalone},
	{"namesrv", "name server (also as mqnamesrv)", runNamesrv},
	{"broker", "broker (also as mqbroker)", runBroker},
	{"controller", "controller: broker ids and election of masters (also as mqcontroller)", runController},
	{"proxy", "gRPC service and one address for remoting clients (also as mqproxy)", runProxy},
	{"bench", "load against any RocketMQ broker", runBench},
	{"admin", "topics, groups, messages, users and the diagnosis of lag", runAdmin},
	{"mqadmin", "the same with the commands of Java's mqadmin (also as mqadmin)", runMqadmin},
	{"console", "the web console alone, also for a Java cluster", runConsole},
	{"store", "verify, dump, repair, rebuild or import the store of a stopped broker", runStore},
	{"migrate", "check what the takeover of a Java broker needs, or export its RocksDB tables", runMigrate},
	{"secure", "init: certificates, an administrator and the configuration lines for them", runSecure},
	{"doctor", "check limits, file system, io_uring, clock and advertised addresses", runDoctor},
	{"version", "print the version", runVersion},
}

// javaNames are the names under which the binary answers as Java's scripts do.
var javaNames = map[string]string{"mqbroker": "broker", "mqnamesrv": "namesrv", "mqcontroller": "controller",
	"mqproxy": "proxy", "mqadmin": "mqadmin"}

func main() {
	args := os.Args[1:]
	name, ok := javaNames[strings.TrimSuffix(filepath.Base(os.Args[0]), ".sh")]
	if !ok {
		if len(args) == 0 {
			usage()
			os.Exit(2)
		}
		name, args = args[0], args[1:]
	}
	if len(os.Args) == 2 && (os.Args[1] == "--version" || os.Args[1] == "-version") {
		name = "version"
	}
	for _, c := range commands {
		if c.name == name {
			exit(c.name, c.run(args))
		}
	}
	if strings.HasPrefix(name, "__complete") {
		exit(name, runCompletion(os.Args[1:]))
	}
	if name == "help" || name == "-h" || name == "--help" {
		usage()
		os.Exit(0)
	}
	fmt.Fprintf(os.Stderr, "skylark: there is no command %q\n", name)
	usage()
	os.Exit(2)
}

// exitLog, if set, gets the error that ends the process, so that every line of a JSON log is JSON.
var exitLog *slog.Logger

// exit ends the process: 0, 2 for wrong flags, 1 for everything else.
func exit(name string, err error) {
	if status, ok := errors.AsType[exitStatus](err); ok {
		os.Exit(int(status))
	}
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		os.Exit(0)
	case errors.Is(err, errUsage):
		fmt.Fprintf(os.Stderr, "skylark %s: %v\n", name, err)
		os.Exit(2)
	case exitLog != nil:
		exitLog.Error("skylark "+name+" failed", "error", err)
		os.Exit(1)
	default:
		fmt.Fprintf(os.Stderr, "skylark %s: %v\n", name, err)
		os.Exit(1)
	}
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: skylark COMMAND [flags]; skylark COMMAND -h tells the flags")
	for _, c := range commands {
		fmt.Fprintf(os.Stderr, "  %-11s %s\n", c.name, c.about)
	}
}

// errUsage marks wrong flags or arguments.
var errUsage = errors.New("wrong usage")

func runVersion([]string) error {
	version, commit := buildinfo.Read()
	fmt.Println("skylark", version, "commit", commit, "speaks RocketMQ V5_3_3")
	return nil
}
