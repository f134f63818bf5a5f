package proxy

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
	"skylark/test/internal/rig"
)

const messagesPerTurn = 8192

// BenchmarkTrace sends, receives and acknowledges on a plain and a traced topic, and compares the server's CPU time.
func BenchmarkTrace(b *testing.B) {
	port := rig.FreePort(b, -2, 1, 2, 3, 4)
	dir := b.TempDir()
	require.NoError(b, os.WriteFile(dir+"/ns.conf", fmt.Append(nil, "bindAddress=127.0.0.1\nlistenPort=", port+2), 0o600))
	p := rig.Serve(b, port+3, rig.Binary(b), "standalone", "--data", dir, "--namesrv-conf", dir+"/ns.conf",
		"brokerName=a", "brokerIP1=127.0.0.1", "bindAddress=127.0.0.1", fmt.Sprint("listenPort=", port),
		fmt.Sprint("haListenPort=", port+1), fmt.Sprint("grpcServerPort=", port+3), "httpListenAddr="+rig.Local(port+4))
	defer p.Kill()
	admin := client.New(client.Options{})
	defer admin.Close()
	var err error
	var clients [2]*grpcclient.Client
	for i, traced := range []string{"false", "true"} {
		require.NoError(b, admin.CreateTopic(b.Context(), rig.Local(port), &body.TopicConfig{TopicName: traced, ReadQueueNums: 4,
			WriteQueueNums: 4, Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag,
			Attributes: map[string]string{"trace.enable": traced}}))
		clients[i], err = grpcclient.New(grpcclient.Options{Addr: rig.Local(port + 3), Topic: traced, Group: "G",
			Timeout: time.Minute})
		require.NoError(b, err)
		defer clients[i].Close()
		passMessages(b, clients[i])
	}
	var used [2]float64
	for b.Loop() {
		for _, i := range []int{0, 1, 1, 0} {
			before := cpuMicros(b, p.Pid())
			passMessages(b, clients[i])
			used[i] += cpuMicros(b, p.Pid()) - before
		}
	}
	b.ReportMetric(used[0]/float64(2*b.N*messagesPerTurn), "cpu-us/message")
	b.ReportMetric(used[1]/used[0], "ratio")
}

func passMessages(b *testing.B, c *grpcclient.Client) {
	var g errgroup.Group
	g.SetLimit(32)
	payload := make([]byte, 1024)
	for range messagesPerTurn {
		g.Go(func() error { _, err := c.Send(b.Context(), c.NewMessage(payload)); return err })
	}
	require.NoError(b, g.Wait())
	for left := messagesPerTurn; left > 0; {
		got, err := c.Receive(b.Context(), "a", 32, time.Hour)
		require.NotEmpty(b, got, err)
		for _, m := range got {
			g.Go(func() error { return c.Ack(b.Context(), m) })
		}
		left -= len(got)
	}
	require.NoError(b, g.Wait())
}

func cpuMicros(b *testing.B, pid int) (sum float64) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	require.NoError(b, err)
	for _, field := range strings.Fields(string(stat))[13:15] {
		ticks, err := strconv.ParseFloat(field, 64)
		require.NoError(b, err)
		sum += ticks * 1e4
	}
	return sum
}
