//go:build interop && linux

package failover

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/test/internal/rig"
)

const (
	grpcPort = 8081
	// invisible is longer than callPatience, so an ack that succeeds has come in time.
	invisible = 5 * time.Second
	// markerPrefix begins the key of a message whose first delivery is not acknowledged.
	markerPrefix = "marker-"
)

// grpcLoad is a process with a simple consumer of the Go SDK, behind a proxy in cluster mode. Both run on the node of
// the clients.
type grpcLoad struct {
	c       *cluster
	r       *record
	markers int
}

// buildConsumer compiles that process, whose module keeps the SDK's dependencies out of ours.
func buildConsumer(work string) (string, error) {
	bin := filepath.Join(work, "grpc-consumer")
	return bin, run("go", "build", "-C", "../interop/go-grpc", "-trimpath", "-o", bin, "./consumer")
}

// startGRPCLoad begins to consume. It all ends with the test.
func startGRPCLoad(t *testing.T, c *cluster, r *record) *grpcLoad {
	t.Helper()
	for q := range int32(queues) { // a group without progress may begin at the end
		require.NoError(t, c.client.CommitOffset(c.ctx, c.master().addr(), grpcGroup, topic, q, 0))
	}
	cmd := exec.Command(os.Getenv(envConsumer), "-endpoint", startProxy(t, c), "-topic", topic, "-group", grpcGroup,
		"-timeout", callPatience.String(), "-invisible", invisible.String(), "-marker", markerPrefix)
	if c.shape.secure {
		cmd.Args = append(cmd.Args, "-user", application.AccessKey, "-password", application.SecretKey)
	}
	cmd.Env, cmd.Stderr = append(os.Environ(), "rocketmq.client.logRoot="+c.dir), os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	c.net.inside(t, c.load, cmd.Start)
	var reading sync.WaitGroup
	reading.Go(func() {
		for s := bufio.NewScanner(out); s.Scan(); {
			switch event, key, _ := strings.Cut(s.Text(), " "); event {
			case "received":
				r.receive(key)
			case "acked":
				r.settle(key)
			}
		}
	})
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait() // it was killed
	})
	return &grpcLoad{c: c, r: r}
}

// startProxy returns the proxy's address once it listens.
func startProxy(t *testing.T, c *cluster) string {
	s := &server{role: "proxy", props: map[string]string{"namesrvAddr": c.namesrv.addr(),
		"grpcServerPort":               fmt.Sprint(grpcPort),
		"minInvisibleTimeMillsForRecv": fmt.Sprint(invisible.Milliseconds())}}
	if c.shape.secure {
		c.secure(s)
	}
	args := []string{"proxy"}
	for key, value := range s.props {
		args = append(args, key+"="+value)
	}
	var p *rig.Process
	c.net.inside(t, c.load, func() (err error) {
		p, err = rig.Start(filepath.Join(c.dir, "proxy.log"), os.Getenv(envBinary), args...)
		return err
	})
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("proxy:\n%s", p.Tail())
		}
		_ = p.Kill()
	})
	addr := c.load.addr(grpcPort)
	require.NoError(t, p.AwaitPort(addr))
	return addr
}

// awaitReturns waits until a message that is sent now has come twice. By then the messages are due whose acks
// the group has lost.
func (g *grpcLoad) awaitReturns(l *load) {
	g.markers++
	key := fmt.Sprint(markerPrefix, g.markers)
	g.c.eventually(catchUp, "a marker is sent", func() bool { return l.send(key, 0, []byte(key+" ")) })
	g.c.eventually(catchUp, "the marker comes again", func() bool { return g.r.timesReceived(key) > 1 })
}
