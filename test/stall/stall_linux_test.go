package stall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

const (
	connections = 2000
	largeBody   = 4<<20 - 1024
	// observedTrips is how many round trips the healthy client makes after the last connection was accepted.
	observedTrips = 150
)

func sendHeader(topic string) *codec.SendMessageHeader {
	return &codec.SendMessageHeader{ProducerGroup: []byte("p"), Topic: []byte(topic)}
}

// frames repeats a request, which is given as pairs of header names and values.
func frames(count, code int, fields ...any) []byte {
	req := codec.NewRequest(code)
	for i := 0; i < len(fields); i += 2 {
		req.Set(fields[i].(string), fmt.Sprint(fields[i+1]))
	}
	return bytes.Repeat(req.AppendTo(nil), count)
}

func pulls(count int, topic string) []byte {
	return frames(count, codec.ReqPullMessage, "consumerGroup", "g", "topic", topic, "queueId", 0, "queueOffset", 0,
		"maxMsgNums", 32, "sysFlag", codec.PullFlagSuspend|codec.PullFlagSubscription, "commitOffset", 0,
		"suspendTimeoutMillis", 600_000, "subscription", "*", "subVersion", 0)
}

func BenchmarkStalledConnections(b *testing.B) {
	large := client.NewSend(sendHeader("large"), make([]byte, largeBody)).AppendTo(nil)
	medium := client.NewSend(sendHeader("large"), make([]byte, 250<<10)).AppendTo(nil)
	kinds := []struct {
		name, conf string
		portOffset int
		payload    []byte // each connection writes it and reads nothing
	}{
		{name: "half-4MiB", payload: large[:len(large)/2]},
		{name: "almost-250KiB", payload: medium[:len(medium)-1]},
		{name: "unread-pulls", payload: pulls(8, "large")},
		{name: "unread-heap-pulls", payload: pulls(8, "medium"), conf: "transferMsgByHeap=true"},
		{name: "unread-views", payload: frames(16, codec.ReqViewMessageByID, "offset", 0)},
		{name: "unread-peeks", payload: frames(16, codec.ReqPeekMessage, "consumerGroup", "g", "topic", "large",
			"queueId", 0, "maxMsgNums", 1)},
		{name: "parked-pulls", payload: pulls(500, "empty")},
		{name: "replication-port", payload: make([]byte, 8), portOffset: 1},
	}
	for _, engine := range []string{"epoll", "io_uring", "std"} {
		for _, kind := range kinds {
			b.Run(engine+"/"+kind.name, func(b *testing.B) {
				for b.Loop() {
					measure(b, "reactor="+engine+"\n"+kind.conf, kind.portOffset, kind.payload)
				}
			})
		}
	}
}

func startBroker(b *testing.B, conf string) (p *launch.Process, port int) {
	if os.Getenv("SKYLARK") == "" {
		b.Skip("SKYLARK does not name the binary; run make stall")
	}
	s := rig.New(b, client.Options{}).Start(rig.Server{Role: "broker", Settings: rig.Parse(conf)})
	require.NoError(b, s.AwaitPort(b.Context(), rig.Local(s.Port+1)))
	return s.Process, s.Port
}

func measure(b *testing.B, conf string, portOffset int, payload []byte) {
	p, port := startBroker(b, conf)
	c, addr := client.New(client.Options{}), rig.Local(port)
	defer c.Close()
	for _, topic := range []string{"large", "medium", "empty", "healthy"} {
		require.NoError(b, c.CreateTopic(b.Context(), addr, &body.TopicConfig{TopicName: topic, ReadQueueNums: 1,
			WriteQueueNums: 1, Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag}))
	}
	require.NoError(b, roundTrip(c, addr, "large", largeBody))
	require.NoError(b, roundTrip(c, addr, "medium", 250<<10))

	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	var peakKiB, failures int
	var trips atomic.Int64
	var slowest time.Duration
	wg.Go(func() { every(ctx, 5*time.Millisecond, func() { peakKiB = max(peakKiB, privateKiB(p.Pid())) }) })
	wg.Go(func() {
		every(ctx, 20*time.Millisecond, func() {
			began := time.Now()
			if err := roundTrip(c, addr, "healthy", 1024); err != nil {
				b.Log(err)
				failures++
			}
			trips.Add(1)
			slowest = max(slowest, time.Since(began))
		})
	})
	began := time.Now()
	for range connections {
		nc := dialSmall(b, rig.Local(port+portOffset))
		defer nc.Close()
		go nc.Write(payload) // ends when either side closes
	}
	other := client.New(client.Options{CallTimeout: time.Minute})
	defer other.Close()
	_, err := other.MaxOffset(ctx, addr, "large", 0) // answered once the connections before it are accepted
	require.NoError(b, err)
	b.ReportMetric(time.Since(began).Seconds(), "accept-all-s")
	target := trips.Load() + observedTrips
	require.Eventually(b, func() bool { return trips.Load() >= target }, time.Minute, 10*time.Millisecond)
	began = time.Now()
	err = roundTrip(other, addr, "large", largeBody)
	b.ReportMetric(float64(time.Since(began).Milliseconds()), "4MiB-trip-ms")
	cancel()
	wg.Wait()
	if err != nil {
		b.Log(err)
		failures++
	}
	require.NoError(b, p.Ended())
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(peakKiB>>10), "peak-MiB")
	b.ReportMetric(float64(slowest.Milliseconds()), "slowest-1KiB-trip-ms")
	b.ReportMetric(float64(failures), "failed-trips")
}

// dialSmall connects with small socket buffers and Ethernet's segment size. With those of the loopback interface, the kernel
// would hold megabytes for each connection in the broker's place.
func dialSmall(b *testing.B, addr string) net.Conn {
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		var inner error
		err := raw.Control(func(fd uintptr) {
			inner = errors.Join(syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10),
				syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 64<<10),
				syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1460))
		})
		return errors.Join(err, inner)
	}}
	nc, err := d.Dial("tcp", addr)
	require.NoError(b, err)
	return nc
}

// roundTrip sends a message and pulls it.
func roundTrip(c *client.Client, addr, topic string, size int) error {
	sent, err := c.Send(context.Background(), addr, sendHeader(topic), make([]byte, size))
	if err != nil {
		return err
	}
	got, err := c.Pull(context.Background(), addr, client.PullRequest{Group: "g", Topic: topic, QueueOffset: sent.QueueOffset,
		Suspend: time.Second})
	if err == nil && len(got.Body) < size {
		return fmt.Errorf("the pull was answered with code %d", got.Code)
	}
	return err
}

func every(ctx context.Context, interval time.Duration, f func()) {
	for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
		f()
	}
}

// privateKiB returns 0 for a process that has ended.
func privateKiB(pid int) (n int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
