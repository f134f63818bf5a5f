package rig

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// FindWorkDir gives the directory of what is fetched and built once, and makes it.
func FindWorkDir() (string, error) {
	dir, err := filepath.Abs(cmp.Or(os.Getenv("INTEROP_WORK"), "../interop/.work"))
	if err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o755)
}

// WorkDir is FindWorkDir of a test.
func WorkDir(t testing.TB) string {
	t.Helper()
	dir, err := FindWorkDir()
	require.NoError(t, err)
	return dir
}

// BuildRelease returns the binary of a commit, which it builds into the directory work once.
func BuildRelease(work, commit string) (string, error) {
	bin := filepath.Join(work, "skylark-"+commit)
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	}
	const script = `. "$0"; unpack "$1"; go build -C "$work/$1" -trimpath -pgo=off -o "$2" ./cmd/skylark`
	if out, err := exec.Command("bash", "-euc", script, "../promises/release.sh", commit, bin).CombinedOutput(); err != nil {
		return "", fmt.Errorf("building %s: %w: %s", commit, err, out)
	}
	return bin, nil
}

// FindBinary gives the binary under test, built into the directory work if there is none yet. An error names SKYLARK if
// that names no file.
func FindBinary(work string) (string, error) {
	bin, err := filepath.Abs(cmp.Or(os.Getenv("SKYLARK"), "../../bin/skylark"))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	} else if os.Getenv("SKYLARK") != "" {
		return "", fmt.Errorf("SKYLARK names no file: %w", err)
	}
	bin = filepath.Join(work, "skylark")
	return bin, Build(bin)
}

// Build builds the binary from the sources. Without PGO, and with the Makefile's tag, it finds its packages compiled.
func Build(bin string) error {
	build := exec.Command("go", "build", "-pgo=off", "-tags=iouring", "-ldflags=-s -checklinkname=0", "-o", bin,
		"skylark/cmd/skylark")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w: %s", err, out)
	}
	return nil
}

// Binary is FindBinary of a test.
func Binary(t testing.TB) string {
	t.Helper()
	bin, err := FindBinary(WorkDir(t))
	require.NoError(t, err)
	return bin
}

// Scratch is a new directory for the stores and logs of a test: one that goes with the test, or, if keep is not empty, one
// of the test's name below keep, emptied, that stays.
func Scratch(t testing.TB, keep string) string {
	t.Helper()
	if keep == "" {
		return t.TempDir()
	}
	dir, err := filepath.Abs(filepath.Join(keep, filepath.FromSlash(t.Name())))
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.MkdirAll(dir, 0o755))
	return dir
}

// QuickJVMs has Java servers that live for seconds leave out the optimizing compiler and the bytecode verifier: they gain
// nothing from them, and they take more than half of their CPU time.
func QuickJVMs() {
	const options = "-XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"
	if err := os.Setenv("JAVA_TOOL_OPTIONS", options); err != nil {
		panic(err)
	}
}

// Properties is a configuration file of the servers, its keys sorted.
func Properties(props map[string]string) []byte {
	var text strings.Builder
	for _, k := range slices.Sorted(maps.Keys(props)) {
		fmt.Fprintf(&text, "%s=%s\n", k, props[k])
	}
	return []byte(text.String())
}

// Local is a port of the loopback interface.
func Local(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Missing ends a test that needs something which this machine lacks. It skips the test, unless the environment variable CI
// is set: then the test fails.
func Missing(t testing.TB, why string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("%s (CI is set, so the test is not skipped)", why)
	}
	t.Skip(why)
}
