//go:build interop && linux

package failover

import (
	"fmt"
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

const (
	javaThreads  = "2"
	javaInterval = "20" // ms
)

// javaLoad is a JVM with real producers and a push consumer.
type javaLoad struct {
	*jvm
	r      *record
	paused chan struct{}
}

func startJavaLoad(t *testing.T, c *cluster, r *record) *javaLoad {
	t.Helper()
	work, err := rig.FindWorkDir()
	require.NoError(t, err)
	lib, err := javaoracle.Jars(c.ctx, work, javaoracle.Version55)
	require.NoError(t, err)
	j := &javaLoad{r: r, paused: make(chan struct{}, 1)}
	j.jvm = startJVM(t, c, lib, "Load", j.line, c.namesrv.addr(), topic, javaGroup, javaThreads, javaInterval)
	c.AwaitWithin(readyTimeout, "the Java producers send", func() bool { return len(r.since(java, 0)) > 100 })
	return j
}

// line takes in one line of Load.java.
func (j *javaLoad) line(w []string) error {
	var nums [4]int64
	number := func(i, at int) (err error) {
		nums[i], err = strconv.ParseInt(w[at], 10, 64)
		return err
	}
	switch {
	case w[0] == "paused":
		j.paused <- struct{}{}
	case w[0] == "C" && len(w) == 4:
		for i := range 2 {
			if err := number(i, 2+i); err != nil {
				return err
			}
		}
		j.r.deliver(javaGroup, w[1], place{int32(nums[0]), nums[1]})
	case w[0] == "S" && len(w) == 8:
		for i, at := range []int{2, 3, 5, 6} {
			if err := number(i, at); err != nil {
				return err
			}
		}
		if w[4] != "SEND_OK" {
			j.r.doubt()
			return nil
		}
		// the clock shows whole milliseconds that have begun
		j.r.ack(java, ack{key: w[1], addr: w[7], at: place{int32(nums[2]), nums[3]}, start: time.UnixMilli(nums[0]),
			end: time.UnixMilli(nums[1] + 1)})
	}
	return nil
}

// pause returns when no send is under way.
func (j *javaLoad) pause() error {
	if _, err := io.WriteString(j.in, "pause\n"); err != nil {
		return err
	}
	select {
	case <-j.paused:
		return nil
	case err := <-j.done:
		j.done <- err
		return fmt.Errorf("the Java clients ended: %w", err)
	case <-time.After(javaTimeout):
		return fmt.Errorf("it took too long: a send of Java is under way for %v", javaTimeout)
	}
}

func (j *javaLoad) resume() error {
	_, err := io.WriteString(j.in, "resume\n")
	return err
}
