//go:build interop && linux

package failover

import (
	"cmp"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// The kinds of servers.
const (
	ours = "Skylark"
	java = "Java"
)

const (
	readyTimeout = 60 * time.Second
	tick         = 20 * time.Millisecond
)

// server is one name server, controller, broker or proxy, which may be running.
type server struct {
	c     *cluster
	name  string
	role  string // namesrv, controller, broker or proxy
	kind  string
	node  *netNode
	id    int // of a broker or controller, from 1 on
	dir   string
	port  int
	props map[string]string
	p     *launch.Process
	alive bool

	binary  string   // if it is ours
	args    []string // in place of a file with props
	dnsName string   // of a pod, whose home is dir
}

func (s *server) addr() string   { return fmt.Sprint(cmp.Or(s.dnsName, s.node.ip()), ":", s.port) }
func (s *server) String() string { return s.name }

// start runs the server in its namespace. A Java server listens when it returns.
func (s *server) start() error {
	r := rig.Server{Role: s.role, Dir: s.dir, Host: s.node.ip(), Port: s.port, Binary: s.binary, Args: s.args, Verbatim: true}
	if s.args == nil {
		r.Settings = s.props
	}
	if s.kind == java {
		r.Kind, r.Namesrv, r.HeapMiB = javaoracle.Version55, s.c.namesrv.addr(), heapMiB
	}
	if s.dnsName != "" {
		r.Env = []string{"HOME=" + s.dir}
	}
	// Otherwise all servers of a soak test together get the share of the processors that one JVM has; see startJVM.
	r.Setsid = s.c.hosts != nil
	var p *launch.Process
	err := s.c.net.within(s.node, func() (err error) {
		p, err = r.Launch(s.c.ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("start %s: %w", s, err)
	}
	s.p, s.alive = p, true
	return nil
}

// kill ends the process as kill -9 does.
func (s *server) kill() error {
	s.alive = false
	return s.p.Kill()
}

// signal sends SIGSTOP or SIGCONT.
func (s *server) signal(sig syscall.Signal) error { return syscall.Kill(s.p.Pid(), sig) }

// store is the directory of a broker's data.
func (s *server) store() string {
	return cmp.Or(s.props["storePathRootDir"], filepath.Join(s.dir, "store"))
}

// disk is the volume of a broker that has a node to itself.
func (s *server) disk() disk { return disk(s.store()) }

const heapMiB = 384 // of a Java server

// autopsy keeps the store of a broker, and has a process of ours write what it does into its log.
func (s *server) autopsy() {
	if *flagKeep == "" {
		return
	}
	if s.role == "broker" {
		_ = run("cp", "-a", "--sparse=always", s.store(), filepath.Join(s.dir, "store-kept"))
	}
	if p := s.p; p != nil && s.kind == ours {
		_ = s.signal(syscall.SIGCONT)
		_ = s.signal(syscall.SIGQUIT)
		select {
		case <-p.Done():
		case <-time.After(p.StopTimeout):
		}
	}
}
