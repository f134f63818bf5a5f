//go:build interop

package deploy

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

const waitLimit = 90 * time.Second

// site runs processes on ports of their own.
type site struct {
	t       *testing.T
	dir     string
	targets []string
}

func newSite(t *testing.T) *site { return &site{t: t, dir: t.TempDir()} }

// port returns a free port, with the neighbors that a broker needs.
func (s *site) port() int { return rig.FreePort(s.t, -2, 1) }

func (s *site) start(program, format string, args ...any) *launch.Process {
	return rig.Keep(s.t, s.t.TempDir()+"/log", exec.Command(program, strings.Fields(fmt.Sprintf(format, args...))...))
}

// server starts a server and returns its HTTP address.
func (s *site) server(format string, args ...any) (string, *launch.Process) {
	addr := rig.Local(s.port())
	s.targets = append(s.targets, addr)
	return addr, s.start(rig.Binary(s.t), format+" bindAddress=127.0.0.1 httpListenAddr=%s", append(args, addr)...)
}

// await waits until a page matches.
func (s *site) await(addr, path, pattern string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(c *assert.CollectT) {
		resp, err := http.Get("http://" + addr + path)
		require.NoError(c, err)
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		require.NoError(c, err)
		require.Regexp(c, pattern, string(page))
	}, waitLimit, 20*time.Millisecond, "%s", addr+path)
}

// output runs a program outside the checkout, which must succeed.
func (s *site) output(program string, args ...string) string {
	s.t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = s.dir, &stderr
	out, err := cmd.Output()
	require.NoError(s.t, err, "%v: %s%s", cmd, out, &stderr)
	return string(out)
}

func (s *site) run(format string, args ...any) {
	s.output(rig.Binary(s.t), strings.Fields(fmt.Sprintf(format, args...))...)
}

// sendAndReceive fails unless all messages come back.
func (s *site) sendAndReceive(binary, namesrv string) {
	common := []string{"-n", namesrv, "-t", "Orders", "--timeout", "1m", "--ledger", s.t.TempDir() + "/ledger"}
	s.output(binary, append([]string{"bench", "produce", "--count", "100", "--warmup", "0s"}, common...)...)
	s.output(binary, append([]string{"bench", "consume", "--verify"}, common...)...)
}

func (s *site) checkout(name string) string {
	path, err := filepath.Abs("../../" + name)
	require.NoError(s.t, err)
	return path
}

// smallBroker suits a machine that is busy and has little disk.
const smallBroker = " mappedFileSizeCommitLog=16777216 waitTimeMillsInSendQueue=60000 osPageCacheBusyTimeOutMills=60000 "
