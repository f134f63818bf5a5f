// Package doctor checks whether a host and a configuration suit a broker. It may run beside that broker.
package doctor

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"skylark/client"
	"skylark/config"
	"skylark/internal/cgroup"
	"skylark/internal/shared/ackrisk"
	"skylark/internal/shared/storeconf"
	"skylark/internal/vfs"
	"skylark/reactor/engines"
)

// Level is how bad a finding is.
type Level string

// The levels. With Fail, a broker would not start, take no messages, or be unreachable.
const (
	OK   Level = "ok"
	Warn Level = "warn"
	Fail Level = "fail"
)

// Finding is the result of one check.
type Finding struct {
	Level  Level  `json:"level"`
	Check  string `json:"check"`
	Found  string `json:"found"`
	Advice string `json:"advice,omitempty"`
}

func finding(check, format string, args ...any) Finding {
	return Finding{Level: OK, Check: check, Found: fmt.Sprintf(format, args...)}
}

// when raises a finding that is still OK.
func (f Finding) when(bad bool, level Level, format string, args ...any) Finding {
	if bad && f.Level == OK {
		f.Level, f.Advice = level, fmt.Sprintf(format, args...)
	}
	return f
}

func failure(check string, err error, advice string) Finding {
	return Finding{Fail, check, err.Error(), advice}
}

// Run checks this host against a broker's settings. With name servers, it asks them and their brokers through c.
func Run(ctx context.Context, set *config.Set, c *client.Client) []Finding {
	var store []Finding
	if _, err := storeconf.ChooseDefaults(vfs.OS, set, slog.New(slog.DiscardHandler)); err != nil {
		store = append(store, failure("settings", err, ""))
	}
	return slices.Concat(store, limits(set), directories(set), []Finding{uring(set)}, clocks(set),
		failover(set), tier(ctx, set), advertised(set), Reach(ctx, set, c))
}

func limits(set *config.Set) (all []Finding) {
	const spareFiles, leastMappings, spareMemory = 2000, 65530, 128 << 20
	var files syscall.Rlimit // Go has raised the soft limit, as it does in a server
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		want := uint64(set.Own().MaxConnections + spareFiles)
		all = append(all, finding("open files", "the limit is %d", files.Cur).
			when(files.Cur < want, Warn, "raise it to %d (LimitNOFILE, ulimit -n), or lower maxConnections", want))
	}
	var size syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_FSIZE, &size) == nil && size.Cur < uint64(set.Store().MappedFileSizeCommitLog) {
		all = append(all, failure("file size", fmt.Errorf("the limit is %d bytes, less than a log file", size.Cur),
			"see ulimit -f"))
	}
	if text, err := os.ReadFile("/proc/sys/vm/max_map_count"); err == nil {
		n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		all = append(all, finding("mappings", "vm.max_map_count is %d", n).
			when(n < leastMappings, Warn, "raise it to the kernel's default, %d", leastMappings))
	}
	if limit, _ := cgroup.MemoryLimit("/"); limit > 0 {
		want := set.Own().ConnectionBufferMaxBytes + spareMemory
		all = append(all, finding("memory", "the cgroup allows %d MiB", limit>>20).
			when(limit < want, Warn, "allow %d MiB and some page cache, or lower connectionBufferMaxBytes", want>>20))
	}
	return all
}

func failover(set *config.Set) []Finding {
	if !ackrisk.Exists(set) {
		return nil
	}
	return []Finding{{Warn, "failover", ackrisk.Risk, ackrisk.Remedy}}
}

func uring(set *config.Set) Finding {
	if err := engines.ProbeUring(); err != nil {
		return finding("io_uring", "not used: %v", err).
			when(set.Own().Reactor == "io_uring", Warn, "it needs Linux 6.1 and a seccomp profile that allows it")
	}
	return finding("io_uring", "available")
}

func clocks(set *config.Set) []Finding {
	now := time.Now()
	f := finding("clock", "%s", now.Format(time.RFC3339))
	if info, err := os.Stat(filepath.Join(set.Store().StorePathRootDir, "checkpoint")); err == nil {
		ahead := info.ModTime().Sub(now).Round(time.Second)
		f = f.when(ahead > maxSkew, Warn, "the store was last written %v in the future; timed messages will be late", ahead)
	}
	return []Finding{f.when(unsynchronized(), Warn, "no time service steers it; run chrony or systemd-timesyncd")}
}
