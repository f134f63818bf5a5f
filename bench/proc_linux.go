package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// ProcessCPU is the user and system time of all threads of a process.
func ProcessCPU(pid int) (time.Duration, error) {
	const schedulerClock = 2 // the clock's id is made as in clock_getcpuclockid(3)
	var t unix.Timespec
	if pid <= 0 || pid >= 1<<28 || unix.ClockGettime(int32(^pid<<3|schedulerClock), &t) != nil {
		return 0, fmt.Errorf("there is no process %d", pid)
	}
	return time.Duration(t.Nano()), nil
}

// processMemory is the resident memory of a process: anonymous, and with its mapped files.
func processMemory(pid int) (anon, total int64, err error) {
	sizes, err := procSizes(pid, "status")
	return sizes["RssAnon"], sizes["VmRSS"], err
}

// privateMemory is what a process alone has in memory: its anonymous pages and those pages of mapped files that no
// other process maps, which for a broker is most of its log.
func privateMemory(pid int) (int64, error) {
	sizes, err := procSizes(pid, "smaps_rollup")
	return sizes["Private_Clean"] + sizes["Private_Dirty"], err
}

// procSizes reads the lines "Name: N kB" of a process's file, in bytes.
func procSizes(pid int, file string) (map[string]int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	sizes := map[string]int64{}
	for line := range strings.Lines(string(b)) {
		var kib int64
		name, rest, _ := strings.Cut(line, ":")
		if _, err := fmt.Sscanf(rest, "%d kB", &kib); err == nil {
			sizes[name] = kib << 10
		}
	}
	return sizes, err
}

// affinity is the cores that a process may run on, as "0-3,6"; pid 0 is this one.
func affinity(pid int) string {
	var set unix.CPUSet
	if unix.SchedGetaffinity(pid, &set) != nil {
		return "unknown"
	}
	var out []string
	for i := 0; i < len(set)*64; i++ {
		if !set.IsSet(i) {
			continue
		}
		first := i
		for set.IsSet(i + 1) {
			i++
		}
		if first == i {
			out = append(out, strconv.Itoa(i))
		} else {
			out = append(out, fmt.Sprintf("%d-%d", first, i))
		}
	}
	return strings.Join(out, ",")
}
