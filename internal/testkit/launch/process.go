// Package launch starts, watches and ends the servers of tests and benchmarks.
package launch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	lookEvery = 5 * time.Millisecond
	dialLimit = time.Second
	tailBytes = 4000
)

// Process is a program that was started.
type Process struct {
	// ReadyTimeout is how long it may take until it listens, and StopTimeout how long to end on SIGTERM.
	ReadyTimeout, StopTimeout time.Duration
	// AnyExit makes Stop ignore the exit code. That of a JVM is not 0 after a signal.
	AnyExit bool

	log  string
	cmd  *exec.Cmd
	done chan struct{}
	err  error // valid behind done
}

// Start starts a program whose output goes to the end of the file log. Nothing but Kill or Stop ends it.
func Start(log, name string, args ...string) (*Process, error) {
	return Command(log, exec.Command(name, args...))
}

// Detached keeps the terminal's signals from a command, so that after Ctrl-C the caller can stop it in order.
func Detached(cmd *exec.Cmd) *exec.Cmd {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// Command is Start for a command with its own directory or environment.
func Command(log string, cmd *exec.Cmd) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close() // the process has its own
	p := &Process{ReadyTimeout: time.Minute, StopTimeout: 40 * time.Second, log: log, cmd: cmd, done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// Pid is the process id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended tells why a process has ended by itself, nil while it runs.
func (p *Process) Ended() error {
	select {
	case <-p.done:
		return fmt.Errorf("process %d ended: %v\n%s", p.Pid(), p.err, p.Tail())
	default:
		return nil
	}
}

// Signal sends a signal, unless the process has ended.
func (p *Process) Signal(s os.Signal) error {
	if err := p.cmd.Process.Signal(s); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Kill ends the process as kill -9 does, and returns when it has ended. One that has ended already is fine.
func (p *Process) Kill() error {
	if err := p.Signal(os.Kill); err != nil {
		return err
	}
	<-p.done
	return nil
}

// Stop ends the process by SIGTERM. The error is that of a process which did not end with 0 (exec.ExitError), or not within
// StopTimeout: then it is killed.
func (p *Process) Stop() error {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.done:
		if p.AnyExit {
			return nil
		}
		return p.err
	case <-time.After(p.StopTimeout):
		return errors.Join(fmt.Errorf("process %d did not end on SIGTERM, see %s", p.Pid(), p.log), p.Kill())
	}
}

// Await polls until done, no longer than the process and ctx last.
func (p *Process) Await(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-time.After(lookEvery):
		case <-p.done:
			return p.Ended()
		case <-ctx.Done():
			return fmt.Errorf("%w\n%s", ctx.Err(), p.Tail())
		}
	}
	return nil
}

// AwaitPort waits until somebody listens on addr, for ReadyTimeout at most.
func (p *Process) AwaitPort(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, p.ReadyTimeout)
	defer cancel()
	err := p.Await(ctx, func() bool {
		c, err := net.DialTimeout("tcp", addr, dialLimit)
		return err == nil && c.Close() == nil
	})
	if err != nil {
		return fmt.Errorf("nobody listens on %s: %w", addr, err)
	}
	return nil
}

// Tail is the end of what the process has printed.
func (p *Process) Tail() string { return Tail(p.log) }

// Tail is the end of a log file.
func Tail(log string) string {
	b, err := os.ReadFile(log)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-tailBytes):])
}
