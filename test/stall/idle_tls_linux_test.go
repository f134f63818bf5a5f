package stall

import (
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/test/internal/rig"
)

// BenchmarkIdleTLS reports the resident memory of a whole standalone process with 10,000 idle TLS connections. Each has sent
// a request of several full records, so that buffers which are kept would show.
func BenchmarkIdleTLS(b *testing.B) {
	for _, engine := range []string{"epoll", "io_uring"} {
		b.Run(engine, func(b *testing.B) {
			for b.Loop() {
				holdIdleTLS(b, engine, 10_000)
			}
		})
	}
}

func holdIdleTLS(b *testing.B, engine string, connections int) {
	port := rig.FreePort(b, -2, 1, 2)
	dir := b.TempDir()
	// The broker opens the port above its own last.
	p := rig.Serve(b, port+1, rig.Binary(b), "standalone", "-data", dir, "reactor="+engine,
		"-namesrv-port", fmt.Sprint(port+2), fmt.Sprint("listenPort=", port), "serverChannelMaxIdleTimeSeconds=3600")
	defer p.Kill()
	b.ReportMetric(statusMiB(b, p.Pid(), "VmRSS:"), "MiB-before")

	req := codec.NewRequest(codec.ReqGetMaxOffset)
	req.Body = make([]byte, 40<<10)
	frame, answer := req.AppendTo(nil), make([]byte, 4<<10)
	for range connections {
		tc, err := tls.Dial("tcp", rig.Local(port), &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
		require.NoError(b, err)
		defer tc.NetConn().Close()
		_, err = tc.Write(frame)
		require.NoError(b, err)
		_, err = tc.Read(answer)
		require.NoError(b, err)
	}
	descriptors, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.Pid()))
	require.NoError(b, err)
	require.Greater(b, len(descriptors), connections)
	b.ReportMetric(statusMiB(b, p.Pid(), "VmRSS:"), "MiB")
	b.ReportMetric(statusMiB(b, p.Pid(), "VmHWM:"), "MiB-peak")
}

func statusMiB(b *testing.B, pid int, field string) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(b, err)
	_, rest, _ := strings.Cut(string(status), field)
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	require.NoError(b, err)
	return kib / 1024
}
