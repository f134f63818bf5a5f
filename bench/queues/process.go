package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"skylark/bench"
	"skylark/client"
	"skylark/internal/testkit/launch"
)

// process is a broker that can be started again on its store.
type process struct {
	ctx       context.Context
	command   []string
	dir, addr string
	client    *client.Client
	running   *launch.Process
}

func (p *process) configure(o *options) error {
	settings := append([]string{"brokerName=bench", "brokerIP1=127.0.0.1", "bindAddress=127.0.0.1",
		fmt.Sprint("listenPort=", o.port), fmt.Sprint("haListenPort=", o.port+1), "storePathRootDir=" + p.dir + "/store",
		"diskMaxUsedSpaceRatio=95", "brokerFastFailureEnable=false", "osPageCacheBusyTimeOutMills=60000"}, o.settings...)
	return os.WriteFile(p.dir+"/broker.conf", []byte(strings.Join(settings, "\n")), 0o600)
}

// start returns when the broker answers.
func (p *process) start() (err error) {
	cmd := exec.CommandContext(p.ctx, p.command[0], slices.Concat(p.command[1:], []string{"-c", p.dir + "/broker.conf"})...)
	cmd.Env = append(os.Environ(), "NAMESRV_ADDR=", "ROCKETMQ_HOME="+p.dir,
		"JAVA_TOOL_OPTIONS=-Duser.home="+p.dir+" -Djava.io.tmpdir="+p.dir+" -XX:ErrorFile="+p.dir+"/crash")
	if p.running, err = launch.Command(p.dir+"/log", cmd); err != nil {
		return err
	}
	p.running.StopTimeout, p.running.AnyExit = time.Hour, true
	return p.running.Await(p.ctx, func() bool {
		_ = p.client.Close() // it would back off
		p.client = client.New(client.Options{CallTimeout: time.Minute})
		_, err := p.client.MaxOffset(p.ctx, p.addr, topicName(0), 0)
		return err == nil
	})
}

func (p *process) kill() error {
	if p.running == nil {
		return nil
	}
	return p.running.Kill()
}

func (p *process) stop() error {
	err := p.running.Stop()
	if _, statErr := os.Stat(p.dir + "/store/abort"); statErr == nil {
		return errors.New("the stop was not clean")
	}
	return err
}

// cpuOf is the broker's CPU time while f runs.
func (p *process) cpuOf(f func() error) (time.Duration, error) {
	before, err := bench.ProcessCPU(p.running.Pid())
	if err = cmp.Or(err, f()); err != nil {
		return 0, err
	}
	after, err := bench.ProcessCPU(p.running.Pid())
	return after - before, err
}

// queueBytes is the disk space of the queues and their checkpoint.
func (p *process) queueBytes() (sum int64, err error) {
	roots, err := filepath.Glob(p.dir + "/store/*queue*")
	for _, root := range roots {
		err = cmp.Or(err, filepath.Walk(root, func(_ string, info os.FileInfo, err error) error {
			if err == nil {
				sum += 512 * info.Sys().(*syscall.Stat_t).Blocks
			}
			return err
		}))
	}
	return sum, err
}
