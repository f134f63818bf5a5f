package suite

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skylark/bench/internal/runner"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/networks"
	"skylark/internal/testkit/freeport"
)

// reachTimeout bounds the first questions to a broker.
const reachTimeout = 5 * time.Second

// target is a broker under measurement.
type target struct {
	name, addr string
	pid        int    // 0: not known
	replicas   []int  // processes of its slaves
	version    string // as it says itself
	flush      string // flushDiskType, with the role and what else changes what an answer means; "" if it does not tell
	logDir     string // of its commit log; "" if it does not tell
	settings   []string
	started    *runner.Broker // nil: it was there before

	filled map[string]bool // topics that workloads have filled
}

// findTargets starts what is to be started and asks every broker what it is.
func findTargets(ctx context.Context, o *Options) (all []*target, err error) {
	for _, t := range o.Targets {
		one := &target{name: t.Name, addr: t.Addr, pid: t.PID, replicas: t.Replicas, settings: t.Settings,
			filled: map[string]bool{}}
		switch {
		case t.toStart():
			if one.started, err = startBroker(ctx, &t, o.Profile); err != nil {
				return all, fmt.Errorf("suite: %s: %w", t.Name, err)
			}
			one.addr, one.pid = one.started.Addr, one.started.Pid()
		case one.pid == 0:
			one.pid = listenerPID(t.Addr)
		}
		all = append(all, one)
	}
	for _, t := range all {
		if err := t.describe(ctx, o); err != nil {
			return all, fmt.Errorf("suite: %s at %s: %w", t.name, t.addr, err)
		}
	}
	return all, nil
}

// startBroker starts a broker on a free port, and waits until it listens.
func startBroker(ctx context.Context, t *Target, profiles string) (*runner.Broker, error) {
	port, err := freeport.Find(-2, 1)
	if err != nil {
		return nil, err
	}
	b, err := runner.NewBroker("", t.Name, port, "enablePropertyFilter=true")
	if err != nil {
		return nil, err
	}
	args := []string{"broker"}
	if profiles != "" {
		args = append(args, "-cpuprofile", filepath.Join(profiles, t.Name+".prof"))
	}
	if err = b.Launch(exec.Command(t.Binary, slices.Concat(args, b.Settings, t.Settings)...)); err == nil {
		err = b.AwaitPort(ctx, b.Addr)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// closeTargets stops the started brokers. One that has ended before is an error.
func closeTargets(all []*target) (err error) {
	for _, t := range all {
		if b := t.started; b != nil {
			if ended := b.Ended(); ended != nil {
				err = errors.Join(err, fmt.Errorf("suite: %s: %w", t.name, ended))
			} else if failure := b.Stop(); failure != nil {
				err = errors.Join(err, fmt.Errorf("suite: %s: the broker's end: %w: %s", t.name, failure, b.Tail()))
			}
			err = errors.Join(err, b.Close())
		}
	}
	return err
}

// describe asks for version and configuration.
func (t *target) describe(ctx context.Context, o *Options) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	c := client.New(client.Options{Credentials: o.Credentials, TLS: o.TLS})
	defer c.Close() // nothing is under way
	info, err := c.RuntimeInfo(ctx, t.addr)
	if err != nil {
		return err
	}
	t.version = info["brokerVersionDesc"]
	conf := properties(strings.Join(t.settings, "\n")) // of one that does not tell
	answer, err := c.Call(ctx, t.addr, codec.NewRequest(codec.ReqGetBrokerConfig))
	if err == nil && answer.Code == codec.RespSuccess {
		conf = properties(string(answer.Body))
	}
	t.flush = conf["flushDiskType"]
	if role := conf["brokerRole"]; role != "" && t.flush != "" {
		t.flush += ", " + role
		if n := conf["inSyncReplicas"]; role == "SYNC_MASTER" && n != "" {
			t.flush += ", inSyncReplicas=" + n
		}
	}
	if conf["transientStorePoolEnable"] == "true" {
		t.flush += ", transientStorePool"
	}
	if !isLocal(t.addr) {
		return nil
	}
	if t.logDir = conf["storePathCommitLog"]; t.logDir == "" && conf["storePathRootDir"] != "" {
		t.logDir = filepath.Join(conf["storePathRootDir"], "commitlog")
	}
	return nil
}

// properties reads lines key=value, which is all of the format that a broker's answer uses.
func properties(text string) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(text) {
		if key, v, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			out[strings.TrimSpace(key)] = strings.TrimSpace(v)
		}
	}
	return out
}

// isLocal tells that the broker is on this machine.
func isLocal(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // empty for a malformed address
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && (ip.IsUnspecified() || networks.IsOwn(ip))
}

// evicted is what of a commit log is out of memory.
type evicted struct{ bytes, resident int64 }

func (e *evicted) percent() float64 {
	if e.bytes == 0 {
		return 0
	}
	return 100 * float64(e.bytes-e.resident) / float64(e.bytes)
}

// evict pushes the pages of the target's commit log out of memory, as far as the system does it.
func (t *target) evict() (*evicted, error) {
	dir := t.logDir
	if dir == "" && t.started != nil {
		dir = filepath.Join(t.started.Dir, "store", "commitlog")
	}
	if dir == "" {
		return nil, errors.New("the broker does not tell where its files are, or is on another machine")
	}
	return evictDir(dir, t.pid)
}
