//go:build interop && linux

package failover

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/launch"
)

// javaTimeout is how long a JVM may take to pause or stop: a Java producer tries three times, 3 s each.
const javaTimeout = 30 * time.Second

// noPerfData keeps a JVM from mapping a file in /tmp that is named by its pid. Tests that run side by side share pids.
const noPerfData = "-XX:-UsePerfData"

// jvm is a program of the directory java, running on the node of the clients.
type jvm struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	done chan error
}

// startJVM compiles a class against the jars in lib and runs it. line gets the words of each line that it prints.
func startJVM(t *testing.T, c *cluster, lib, class string, line func([]string) error, args ...string) *jvm {
	t.Helper()
	classes := filepath.Join(c.dir, "classes")
	require.NoError(t, run("javac", "-J"+noPerfData, "-nowarn", "-cp", lib+"/*", "-sourcepath", "java", "-d", classes,
		filepath.Join("java", class+".java")))
	flags := []string{noPerfData, "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xms64m", "-Xmx256m", "-Duser.home=" + c.dir}
	if c.shape.secure {
		flags = append(flags, "-Dtls.enable=true", "-Dload.user="+application.AccessKey, "-Dload.password="+application.SecretKey)
	}
	if c.sendPause > 0 {
		flags = append(flags, fmt.Sprint("-Dload.pause=", c.sendPause.Milliseconds()))
	}
	j := &jvm{done: make(chan error, 1)}
	j.cmd = exec.Command("java", slices.Concat(flags, []string{"-cp", classes + ":" + lib + "/*", class}, args)...)
	// A client loads its classes within the timeout of its first request. Linux shares the processors among process
	// sessions, so in one of its own the JVM does not compete with each thread of the servers.
	j.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	logs := filepath.Join(c.dir, "clients-"+strings.ToLower(class))
	stderr, err := os.Create(logs + ".log")
	require.NoError(t, err)
	defer stderr.Close()
	j.cmd.Stderr = stderr
	j.in, err = j.cmd.StdinPipe()
	require.NoError(t, err)
	out, err := j.cmd.StdoutPipe()
	require.NoError(t, err)
	c.net.inside(t, c.load, j.cmd.Start)
	go func() {
		err := readLines(out, logs+".out", line)
		_ = j.cmd.Wait() // it is told to stop, or killed
		j.done <- err
	}()
	t.Cleanup(func() {
		assert.NoError(t, j.stop())
		if t.Failed() {
			t.Logf("%s:\n%s\n%s", class, launch.Tail(logs+".out"), launch.Tail(logs+".log"))
		}
	})
	return j
}

// readLines passes on the lines that are not empty, and keeps a copy in a file.
func readLines(out io.Reader, file string, line func([]string) error) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	copied := bufio.NewWriter(f)
	defer copied.Flush()
	for s := bufio.NewScanner(io.TeeReader(out, copied)); s.Scan(); {
		if words := strings.Fields(s.Text()); len(words) > 0 {
			if err := line(words); err != nil {
				return fmt.Errorf("%q: %w", s.Text(), err)
			}
		}
	}
	return nil
}

func (j *jvm) stop() error {
	_, _ = io.WriteString(j.in, "stop\n") // it may have ended
	select {
	case err := <-j.done:
		return err
	case <-time.After(javaTimeout):
		return j.cmd.Process.Kill()
	}
}
