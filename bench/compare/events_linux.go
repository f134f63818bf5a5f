package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// countEvents counts in all threads of some processes until stop is called. It leaves out what the machine cannot count, or
// this user may not: most virtual machines count no instructions, and system calls need a mounted tracefs.
func countEvents(pids []int) (stop func() map[event]float64) {
	kinds := map[event]unix.PerfEventAttr{
		instructions: {Type: unix.PERF_TYPE_HARDWARE, Config: unix.PERF_COUNT_HW_INSTRUCTIONS},
		switches:     {Type: unix.PERF_TYPE_SOFTWARE, Config: unix.PERF_COUNT_SW_CONTEXT_SWITCHES},
	}
	text, _ := os.ReadFile("/sys/kernel/tracing/events/raw_syscalls/sys_enter/id")
	if id, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
		kinds[systemCalls] = unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: id}
	}
	counters := map[int]event{}
	for _, pid := range pids {
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		for _, thread := range threads {
			tid, _ := strconv.Atoi(thread.Name())
			for name, attr := range kinds {
				attr.Size, attr.Bits = uint32(unsafe.Sizeof(attr)), unix.PerfBitInherit
				if fd, err := unix.PerfEventOpen(&attr, tid, -1, -1, unix.PERF_FLAG_FD_CLOEXEC); err == nil {
					counters[fd] = name
				}
			}
		}
	}
	return func() map[event]float64 {
		sums := map[event]float64{}
		for fd, name := range counters {
			var count [8]byte
			if _, err := unix.Read(fd, count[:]); err == nil {
				sums[name] += float64(binary.NativeEndian.Uint64(count[:]))
			}
			_ = unix.Close(fd)
		}
		return sums
	}
}
