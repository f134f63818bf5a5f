//go:build interop

package ha

import (
	"bufio"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// steady is a real client that sends and receives all the time; see testdata/steady.
type steady struct {
	name string // also of its topic and group

	mu             sync.Mutex
	sent, received map[int64]time.Time // by the time in ms at which the send began
	repeats        int
	other          []string
}

func startSteady(t testing.TB, name, entry string, program ...string) *steady {
	s := &steady{name: name, sent: map[int64]time.Time{}, received: map[int64]time.Time{}}
	cmd := exec.CommandContext(t.Context(), program[0], append(program[1:], entry, name)...)
	cmd.Env = append(cmd.Environ(), "HOME="+t.TempDir())
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = cmd.Stdout
	require.NoError(t, cmd.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			s.note(lines.Text())
		}
	})
	t.Cleanup(func() {
		reading.Wait()
		if _ = cmd.Wait(); t.Failed() {
			sent, missing, _ := s.tally(time.Now())
			t.Logf("%s: %d acknowledged, %d missing, %d failed: %q", name, sent, missing, len(s.failures()),
				s.other[max(0, len(s.other)-20):])
		}
	})
	return s
}

func (s *steady) note(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kind string
	var began int64
	switch _, err := fmt.Sscan(line, &kind, &began); {
	case err != nil || kind != "S" && kind != "R":
		s.other = append(s.other, line)
	case kind == "S":
		s.sent[began] = time.Now()
	case s.received[began].IsZero():
		s.received[began] = time.Now()
	default:
		s.repeats++
	}
}

// resumed returns how long after an event the first later message was acknowledged, and how long until enough of them had
// arrived to cover every queue.
func (s *steady) resumed(event time.Time) (producer, consumer time.Duration, ok bool) {
	const enough = 2 * balancedQueues
	s.mu.Lock()
	defer s.mu.Unlock()
	later := slices.DeleteFunc(slices.Sorted(maps.Keys(s.sent)), func(began int64) bool { return began <= event.UnixMilli() })
	if len(later) < enough {
		return 0, 0, false
	}
	for _, began := range later[:enough] {
		if s.received[began].IsZero() {
			return 0, 0, false
		}
		consumer = max(consumer, s.received[began].Sub(event))
	}
	return s.sent[later[0]].Sub(event), consumer, true
}

// tally counts the acknowledged messages up to a time, those of them that have not arrived, and all repeated deliveries.
func (s *steady) tally(until time.Time) (sent, missing, repeats int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for began := range s.sent {
		if began <= until.UnixMilli() {
			if sent++; s.received[began].IsZero() {
				missing++
			}
		}
	}
	return sent, missing, s.repeats
}

func (s *steady) failures() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.other), func(line string) bool { return !strings.HasPrefix(line, "E ") })
}
