// Command floor is the lower bound of `make compare`: a server that does to a message only what no broker can avoid. It
// checksums a send, copies it into a mapped ring, waits for its followers, and answers. A pull gets prepared records. There
// are no queues, no index and no flush.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/edsrzf/mmap-go"

	"skylark/codec"
	"skylark/reactor"
	"skylark/reactor/engines"
)

const ringBytes = 1 << 30

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "floor:", err)
		os.Exit(1)
	}
}

func run() error {
	addr := flag.String("addr", "127.0.0.1:10911", "`address` of the master")
	file := flag.String("file", "floor.data", "`path` of the ring")
	followers := flag.Int("followers", 0, "`number` of followers that a send waits for")
	follower := flag.Bool("follow", false, "be a follower")
	flag.Parse()
	ring, err := mapRing(*file)
	if err != nil {
		return err
	}
	if *follower {
		c, err := net.Dial("tcp", *addr)
		if err != nil {
			return err
		}
		return follow(c, ring)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// Followers are silent for minutes, while other targets are measured.
	o := reactor.Options{Listen: []string{*addr}, Log: slog.Default(), IdleTimeout: -1}
	if *followers > 0 {
		o.Loops = 1 // reports then wake no second thread
	}
	if err := engines.ByName("auto", o.Log)(o).Start(newMaster(ring, *followers)); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func mapRing(path string) ([]byte, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(ringBytes); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	ring, err := mmap.Map(f, mmap.RDWR, 0)
	return ring, errors.Join(err, f.Close())
}

// follow reads the master's bytes into the ring, and reports their number after each read.
func follow(c net.Conn, ring []byte) error {
	req := codec.NewRequest(reqReport)
	req.Type, req.Body = codec.SerializeROCKETMQ, make([]byte, 8)
	report := req.AppendTo(nil)
	for copied := 0; ; {
		binary.BigEndian.PutUint64(report[len(report)-8:], uint64(copied))
		if _, err := c.Write(report); err != nil {
			return err
		}
		n, err := c.Read(ring[copied%len(ring):])
		if err != nil {
			return err
		}
		copied += n
	}
}
