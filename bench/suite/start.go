package suite

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/launch"
)

// process is a broker that the suite has started.
type process struct {
	*launch.Process
	addr, dir string
}

// startBroker starts a broker on a free port with its files in a temporary directory, and waits until it listens.
func startBroker(ctx context.Context, s *Target, profiles string) (*process, error) {
	port, err := freeport.Find(-2, 1)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "skylark-suite-")
	if err != nil {
		return nil, err
	}
	args := []string{"broker"}
	if profiles != "" {
		args = append(args, "-cpuprofile", filepath.Join(profiles, s.Name+".prof"))
	}
	args = append(args, "brokerName="+s.Name, "brokerIP1=127.0.0.1", "listenPort="+strconv.Itoa(port),
		"storePathRootDir="+filepath.Join(dir, "store"), "diskMaxUsedSpaceRatio=95",
		"enablePropertyFilter=true")
	p := &process{dir: dir, addr: net.JoinHostPort("127.0.0.1", strconv.Itoa(port))}
	cmd := launch.Detached(exec.Command(s.Binary, append(args, s.Settings...)...))
	if p.Process, err = launch.Command(filepath.Join(dir, "log"), cmd); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := p.AwaitPort(ctx, p.addr); err != nil {
		return nil, errors.Join(err, p.Kill(), os.RemoveAll(dir))
	}
	return p, nil
}

// stop ends the broker and removes its files. An end before that is an error.
func (p *process) stop() error {
	err := p.Ended()
	if err == nil {
		if err = p.Stop(); err != nil {
			err = fmt.Errorf("the broker's end: %w: %s", err, p.Tail())
		}
	}
	return errors.Join(err, os.RemoveAll(p.dir))
}
