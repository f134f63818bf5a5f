package errorfs

import (
	"errors"
	"io"
	"io/fs"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"skylark/internal/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// pattern calls Inject n times with the same operation and writes "." for a pass and "x" for a failure.
func pattern(injector Injector, n int, op Op) string {
	out := ""
	for range n {
		if injector.Inject(op) != nil {
			out += "x"
		} else {
			out += "."
		}
	}
	return out
}

func TestRuleChoosesCalls(t *testing.T) {
	f := func(after, nth int64, want string) {
		t.Helper()
		rules := Rules{{Ops: OpSync, After: after, Nth: nth, Err: syscall.EIO}}
		require.Equal(t, want, pattern(rules, len(want), Op{Kind: OpSync}))
	}
	f(0, 0, "xxxxxx")
	f(3, 0, "...xxx")
	f(0, 1, "x.....")
	f(0, 4, "...x..")
}

func TestRuleMatchesKindAndPath(t *testing.T) {
	f := func(rule *Rule, op Op, want bool) {
		t.Helper()
		rule.Err = syscall.EIO
		require.Equal(t, want, rule.Inject(op) != nil)
	}
	f(&Rule{Ops: OpSync}, Op{Kind: OpSync, Path: "/x"}, true)
	f(&Rule{Ops: OpSync}, Op{Kind: OpMsync, Path: "/x"}, false)
	f(&Rule{Ops: OpSync | OpMsync}, Op{Kind: OpMsync, Path: "/x"}, true)
	f(&Rule{Ops: OpAny}, Op{Kind: OpUnmap}, true)
	f(&Rule{Ops: OpChange}, Op{Kind: OpRead}, false)
	f(&Rule{Ops: OpChange}, Op{Kind: OpRename}, true)
	f(&Rule{Ops: OpSync, Path: "*/commitlog/*"}, Op{Kind: OpSync, Path: "/data/store/commitlog/000"}, true)
	f(&Rule{Ops: OpSync, Path: "*/commitlog/*"}, Op{Kind: OpSync, Path: "/data/store/index/000"}, false)
	f(&Rule{Ops: OpRename, Path: "*.bak"}, Op{Kind: OpRename, Path: "/f.bak.tmp", NewPath: "/f.bak"}, true)
	f(&Rule{Ops: OpRename, Path: "*.tmp"}, Op{Kind: OpRename, Path: "/f.bak.tmp", NewPath: "/f.bak"}, true)
	f(&Rule{Ops: OpRename, Path: "*.json"}, Op{Kind: OpRename, Path: "/f.bak.tmp", NewPath: "/f.bak"}, false)
}

func TestMatchGlob(t *testing.T) {
	f := func(pattern, text string, want bool) {
		t.Helper()
		require.Equal(t, want, matchGlob(pattern, text))
	}
	f("", "", true)
	f("", "a", false)
	f("*", "", true)
	f("*", "/a/b", true)
	f("**", "x", true)
	f("a?c", "abc", true)
	f("a?c", "ac", false)
	f("*abc", "ababc", true)
	f("*ab*ab*", "abab", true)
	f("*ab*ab*", "aba", false)
	f("a*", "ba", false)
	f("/a/*/c", "/a/b/d/c", true)
}

// The second rule counts the calls that the first one fails as well.
func TestSeveralRules(t *testing.T) {
	rules := Rules{
		{Ops: OpSync, Path: "*log*", After: 2, Err: syscall.ENOSPC},
		{Ops: OpSync, After: 3, Err: syscall.EIO},
	}
	f := func(path string, want error) {
		t.Helper()
		require.Equal(t, want, rules.Inject(Op{Kind: OpSync, Path: path}))
	}
	f("/log", nil)
	f("/log", nil)
	f("/log", syscall.ENOSPC)
	f("/log", syscall.ENOSPC)
	f("/index", syscall.EIO)
	require.Equal(t, 2, rules[0].Fired())
	require.Equal(t, 2, rules[1].Fired())
	require.NoError(t, Rules{}.Inject(Op{Kind: OpSync}))
}

func TestHook(t *testing.T) {
	var asked []Op
	rules := Rules{
		{Ops: OpWrite, Err: syscall.EIO, Hook: func(op Op) error {
			asked = append(asked, op)
			return nil
		}},
		{Ops: OpRead, Hook: func(Op) error { return io.ErrUnexpectedEOF }},
	}
	fsys := Wrap(vfs.NewMem(), rules)
	file, err := fsys.Create("/f")
	require.NoError(t, err)
	_, err = file.WriteAt([]byte("abc"), 7)
	require.ErrorIs(t, err, syscall.EIO)
	require.Equal(t, []Op{{Kind: OpWrite, Path: "/f", Off: 7, N: 3}}, asked)
	_, err = file.ReadAt(make([]byte, 1), 0)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.NoError(t, file.Close())
}

func TestShortAndLate(t *testing.T) {
	m := vfs.NewMem()
	fsys := Wrap(m, Rules{
		{Ops: OpWrite, Nth: 1, Err: &Partial{Bytes: 3, Err: syscall.ENOSPC}},
		{Ops: OpRename, Err: Late(syscall.EIO)},
		{Ops: OpCreate, Path: "/late", Err: Late(syscall.EIO)},
		{Ops: OpMap, Err: Late(syscall.ENOMEM)},
		{Ops: OpLock, Path: "/late", Err: Late(syscall.EIO)},
		{Ops: OpStat, Err: Late(syscall.EIO)},
	})
	file, err := fsys.Create("/f")
	require.NoError(t, err)
	n, err := file.WriteAt([]byte("abcdef"), 0)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.Equal(t, 3, n)
	n, err = file.WriteAt([]byte("de"), 3)
	require.NoError(t, err)
	require.Equal(t, 2, n)
	_, err = file.Map(5, true)
	require.ErrorIs(t, err, syscall.ENOMEM)
	require.NoError(t, file.Close())
	require.ErrorIs(t, fsys.Rename("/f", "/g"), syscall.EIO)
	data, err := vfs.ReadFile(m, "/g") // it happened
	require.NoError(t, err)
	require.Equal(t, "abcde", string(data))
	_, err = fsys.Create("/late")
	require.ErrorIs(t, err, syscall.EIO)
	_, err = fsys.Lock("/late")
	require.ErrorIs(t, err, syscall.EIO)
	info, err := fsys.Stat("/g")
	require.ErrorIs(t, err, syscall.EIO)
	require.Nil(t, info)
	files, mappings := m.Handles() // nothing leaked
	require.Zero(t, files+mappings)
}

// Every operation passes when nothing is injected, and fails with the injected error when it is, under its
// own kind.
func TestEveryOperation(t *testing.T) {
	seen := make(map[Kind]bool)
	failing := Kind(0)
	m := vfs.NewMem()
	fsys := Wrap(m, Func(func(op Op) error {
		seen[op.Kind] = true
		require.NotEmpty(t, op.String())
		if op.Kind&failing != 0 {
			return ErrInjected
		}
		return nil
	}))
	file, err := fsys.OpenReadWrite("/f")
	require.NoError(t, err)
	require.NoError(t, file.Allocate(0, 10))
	require.NoError(t, vfs.WriteFileAtomic(m, "/r", nil, false))
	require.Equal(t, -1, file.Fd())
	require.Equal(t, "/f", file.Name())
	mapping, err := file.Map(10, true)
	require.NoError(t, err)
	require.Len(t, mapping.Bytes(), 10)

	drop := func(closer io.Closer, err error) error {
		if err == nil {
			err = closer.Close()
		}
		return err
	}
	calls := map[Kind]func() error{
		OpOpen:          func() error { return drop(fsys.Open("/f")) },
		OpOpenReadWrite: func() error { return drop(fsys.OpenReadWrite("/f")) },
		OpCreate:        func() error { return drop(fsys.Create("/g")) },
		OpRename:        func() error { return fsys.Rename("/r", "/h") },
		OpRemove:        func() error { return fsys.Remove("/g") },
		OpMkdir:         func() error { return fsys.MkdirAll("/d") },
		OpRemoveAll:     func() error { return fsys.RemoveAll("/d") },
		OpList:          func() error { _, err := fsys.List("/"); return err },
		OpStat:          func() error { _, err := file.Stat(); return err },
		OpChtimes:       func() error { return fsys.Chtimes("/f", time.Time{}) },
		OpSyncDir:       func() error { return fsys.SyncDir("/") },
		OpUsage:         func() error { _, err := fsys.Usage("/"); return err },
		OpLock:          func() error { return drop(fsys.Lock("/f")) },
		OpRead:          func() error { _, err := file.ReadAt(make([]byte, 1), 0); return err },
		OpWrite:         func() error { _, err := file.WriteAt([]byte("x"), 0); return err },
		OpTruncate:      func() error { return file.Truncate(10) },
		OpSync:          file.Sync,
		OpAllocate:      func() error { return file.Allocate(0, 10) },
		OpMsync:         func() error { return mapping.Sync(0, 10) },
		OpAdvise:        func() error { return mapping.Advise(0, 10, vfs.AdviseRandom) },
		OpResident:      func() error { _, err := mapping.Resident(0, 10); return err },
		OpPin:           func() error { return mapping.Lock(0, 10) },
		OpUnpin:         func() error { return mapping.Unlock(0, 10) },
	}
	for bit := Kind(1); bit < kindEnd; bit <<= 1 {
		if call := calls[bit]; call != nil {
			failing = bit
			require.ErrorIs(t, call(), ErrInjected, bit.String())
			failing = 0
			require.NoError(t, call(), bit.String())
		}
	}
	_, err = fsys.Stat("/f")
	require.NoError(t, err)

	// What gives something back is done even when it is reported as failed.
	failing = OpAny &^ OpLock
	require.ErrorIs(t, mapping.Unmap(), ErrInjected)
	require.ErrorIs(t, file.Close(), ErrInjected)
	lock, err := fsys.Lock("/f")
	require.NoError(t, err)
	require.ErrorIs(t, lock.Close(), ErrInjected)
	files, mappings := m.Handles()
	require.Zero(t, files+mappings)
	for bit := Kind(1); bit < kindEnd; bit <<= 1 {
		require.True(t, seen[bit] || bit == OpMap, bit.String())
	}
	var pathError *fs.PathError
	require.True(t, errors.As(fsys.SyncDir("/"), &pathError))
	require.Equal(t, "injected syncdir", pathError.Op)
}

func TestKindNames(t *testing.T) {
	for name, kind := range kindNames {
		require.Equal(t, name, kind.String())
	}
	require.Equal(t, "sync|msync", (OpSync | OpMsync).String())
}

func TestRulesAreSafeForConcurrentUse(t *testing.T) {
	rules := &Rule{Ops: OpSync, After: 700, Err: syscall.EIO}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() { _ = pattern(rules, 200, Op{Kind: OpSync}) })
	}
	wg.Wait()
	require.Equal(t, 100, rules.Fired())
}
