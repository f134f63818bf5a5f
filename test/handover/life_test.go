//go:build interop

package handover

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// The brokers a life can be of.
const (
	skylark = rig.Skylark
	java49  = javaoracle.Version49
	java53  = javaoracle.Version53
	java55  = javaoracle.Version55
)

const callTimeout = 20 * time.Second

// brokerProperties configure all brokers alike. The files are small, so that everything rolls; nothing is deleted by
// age, no transaction is checked, and offsets are written soon, which shortens the test.
var brokerProperties = map[string]string{
	"mappedFileSizeCommitLog": "1048576", "mappedFileSizeConsumeQueue": "6000",
	"maxHashSlotNum": "100", "maxIndexNum": "400", "mappedFileSizeTimerLog": "1048576", "timerRollWindowSlot": "9",
	"deleteWhen": "04", "fileReservedTime": "2400", "diskMaxUsedSpaceRatio": "95",
	"transactionTimeOut": "6000000", "transactionCheckInterval": "6000000",
	"flushDelayOffsetInterval": "500", "flushConsumerOffsetInterval": "500", "timerFlushIntervalMs": "1000",
	"brokerClusterName": "DefaultCluster", "brokerName": "broker-a", "brokerId": "0", "brokerRole": "ASYNC_MASTER",
	"autoCreateTopicEnable": "true", "autoCreateSubscriptionGroup": "true", "brokerFastFailureEnable": "false",
	"traceTopicEnable": "true", "enablePropertyFilter": "true",
}

// javaStarts lets two Java brokers start at a time: that takes all of two cores, and each has two minutes.
var javaStarts = make(chan struct{}, 2)

// directory is a store that is handed over.
type directory struct {
	root  string // conf, home, logs and store are below it
	port  int    // of its brokers
	props map[string]string
	lives int
	// timerKilled tells that the last broker with a timer was killed.
	timerKilled bool
}

// newDirectory makes an empty one. Directories with different slots can have brokers at the same time.
func newDirectory(t *testing.T, slot int) *directory {
	return &directory{root: rig.Scratch(t, *flagKeep), port: *flagPort + 10*(slot+1), props: maps.Clone(brokerProperties)}
}

func (d *directory) store(elem ...string) string {
	return filepath.Join(append([]string{d.root, "store"}, elem...)...)
}

// copyStore makes a directory with a copy of the store.
func (d *directory) copyStore(t *testing.T, name string) *directory {
	to := &directory{root: filepath.Join(d.root, "copies", name), port: d.port, props: maps.Clone(d.props)}
	require.NoError(t, os.MkdirAll(to.root, 0o755))
	out, err := exec.CommandContext(t.Context(), "cp", "-a", "--sparse=always", d.store(), to.store()).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return to
}

// life is one broker that runs on a directory.
type life struct {
	dir    *directory
	kind   string
	number int // from 1 on, within the directory
	addr   string
	client *client.Client
	ctx    context.Context

	server    *rig.Server // nil once it has ended
	logs      []logFile
	afterKill bool // what it found was killed
	// timerKilled tells that the last broker with a timer before it was.
	timerKilled bool
	expected    string // part of a complaint that belongs to the scenario
}

func (l *life) java() bool { return l.kind != skylark }

func (l *life) String() string { return fmt.Sprintf("life %d (%s)", l.number, l.kind) }

// start begins a life and waits until the broker listens.
func (d *directory) start(t *testing.T, kind string) *life {
	t.Helper()
	d.lives++
	l := &life{dir: d, kind: kind, number: d.lives, addr: rig.Local(d.port), ctx: context.Background(),
		timerKilled: d.timerKilled}
	if l.java() {
		for _, name := range []string{"store.log", "broker.log", "storeerror.log"} {
			l.logs = append(l.logs, openLog(filepath.Join(d.root, "home", "logs", "rocketmqlogs", name)))
		}
		javaStarts <- struct{}{}
		defer func() { <-javaStarts }()
	} else {
		l.logs = []logFile{openLog(filepath.Join(d.root, "broker.log"))}
	}
	c := rig.New(t, client.Options{CallTimeout: callTimeout})
	c.Namesrv = namesrvAddr()
	l.server, l.client = c.Start(*d.broker(kind, d.port)), c.Client
	t.Cleanup(func() { l.finish(true) }) // when the test ends early
	return l
}

func (d *directory) broker(kind string, port int) *rig.Server {
	s := &rig.Server{Role: "broker", Kind: kind, Dir: d.root, Port: port, HeapMiB: 256, Logback: logback49,
		Settings: rig.Merge(rig.Settings{"storePathCommitLog": d.store("commitlog")}, d.props)}
	if name := os.Getenv("REACTOR"); name != "" && kind == skylark {
		s.Settings["reactor"] = name
	}
	return s
}

// skylarkConf writes the configuration of a Skylark that listens on a port.
func (d *directory) skylarkConf(t *testing.T, port int) string {
	conf := filepath.Join(d.root, fmt.Sprintf("skylark-%d.conf", port))
	require.NoError(t, os.WriteFile(conf, rig.Properties(d.broker(skylark, port).Config()), 0o644))
	return conf
}

// requireInUse checks that a second broker, Skylark, refuses the directory of one that runs.
func (d *directory) requireInUse(t *testing.T) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), rig.Binary(t), "broker", "-c", d.skylarkConf(t, d.port+5)).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "directory is used by another broker")
}

// finish ends the life once.
func (l *life) finish(kill bool) error {
	if l.server == nil {
		return nil
	}
	end := l.server.Stop
	if kill {
		end = l.server.Kill
	}
	l.server = nil
	if l.kind != java49 {
		l.dir.timerKilled = kill
	}
	err := end()
	l.client.Close()
	return err
}

// stop ends the broker in order.
func (l *life) stop(t *testing.T) {
	t.Helper()
	require.NoError(t, l.finish(false), "%s: clean stop", l)
}

// kill ends it as kill -9 does.
func (l *life) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, l.finish(true), "%s: kill", l)
}
