package runner

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"skylark/bench"
	"skylark/internal/testkit/launch"
)

// Broker is a local broker with a temporary store, on which it can be started more than once.
type Broker struct {
	*launch.Process
	Dir, Addr string
	Settings  []string // key=value
}

// NewBroker makes the broker's directory below parent, or among the temporary files if that is empty.
func NewBroker(parent, name string, port int, settings ...string) (*Broker, error) {
	dir, err := os.MkdirTemp(parent, "skylark-bench-")
	own := []string{"brokerName=" + name, "brokerIP1=127.0.0.1", fmt.Sprint("listenPort=", port),
		"storePathRootDir=" + dir + "/store", "diskMaxUsedSpaceRatio=95"}
	return &Broker{Dir: dir, Addr: fmt.Sprint("127.0.0.1:", port), Settings: append(own, settings...)}, err
}

// Launch starts a command that passes Settings to the broker.
func (b *Broker) Launch(cmd *exec.Cmd) (err error) {
	b.Process, err = launch.Command(b.Dir+"/log", launch.Detached(cmd))
	return err
}

// Close kills the broker if it runs, and removes its files.
func (b *Broker) Close() (err error) {
	if b.Process != nil {
		err = b.Kill()
	}
	return errors.Join(err, os.RemoveAll(b.Dir))
}

// CPU returns the time that some processes have used so far.
func CPU(pids ...int) (sum time.Duration, err error) {
	for _, pid := range pids {
		used, unknown := bench.ProcessCPU(pid)
		sum, err = sum+used, errors.Join(err, unknown)
	}
	return sum, err
}

// CPUDuring returns the microseconds of CPU time that some processes use while f runs.
func CPUDuring(f func() error, pids ...int) (float64, error) {
	before, errBefore := CPU(pids...)
	err := f()
	after, errAfter := CPU(pids...)
	return float64((after - before).Microseconds()), errors.Join(errBefore, err, errAfter)
}
