//go:build !linux

package bench

import (
	"errors"
	"time"
)

var errNoProc = errors.New("only on Linux can another process be looked at")

// ProcessCPU is the CPU time of a process, which only Linux tells.
func ProcessCPU(int) (time.Duration, error) { return 0, errNoProc }

func processMemory(int) (anon, total int64, err error) { return 0, 0, errNoProc }

func privateMemory(int) (int64, error) { return 0, errNoProc }

func affinity(int) string { return "unknown" }
