//go:build interop

package crash

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/test/internal/rig"
)

// These tests put the store on real file systems in loop devices of their own, so they need root.

const syncFlush = "flushDiskType=SYNC_FLUSH\nmappedFileSizeCommitLog=134217728\n"

func shell(t *testing.T, name string, args ...string) {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	require.NoError(t, err, "%s %v: %s", name, args, out)
}

// mount mounts until the test ends.
func mount(t *testing.T, dir string, args ...string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o755))
	if out, err := exec.Command("mount", append(args, dir)...).CombinedOutput(); err != nil {
		rig.Missing(t, fmt.Sprintf("cannot mount here: %v: %s", err, out))
	}
	t.Cleanup(func() { _ = exec.Command("umount", "--lazy", dir).Run() })
}

func makeVolume(t *testing.T, image, mkfs string, args ...string) {
	t.Helper()
	if _, err := exec.LookPath(mkfs); err != nil {
		rig.Missing(t, err.Error())
	}
	shell(t, "truncate", "--size=512M", image)
	shell(t, mkfs, append(args, "-q", image)...)
}

// fill writes a file until its small volume is full.
func fill(t *testing.T, name string) {
	t.Helper()
	require.Error(t, exec.Command("dd", "if=/dev/zero", "of="+name, "bs=64k", "count=10000", "conv=fsync").Run())
}

// sendUpTo sends n messages of a size, and returns the first refusal.
func (a *acked) sendUpTo(t *testing.T, p *process, n, size int) *codec.Command {
	t.Helper()
	c, err := p.dial()
	require.NoError(t, err)
	defer c.Close()
	for i := range n {
		req := sendRequest("pg", int32(i%queues), "", fmt.Append(bytes.Repeat([]byte("x"), size), rand.Uint64()))
		answer, err := c.Call(context.Background(), req)
		require.NoError(t, err, p.Tail())
		if answer.Code != codec.RespSuccess {
			return answer
		}
		var h codec.SendMessageResponseHeader
		require.NoError(t, codec.DecodeHeader(answer, &h))
		a.at[string(req.Body)] = place{h.QueueID, h.QueueOffset}
	}
	return nil
}

func (a *acked) requireAll(t *testing.T, p *process) {
	t.Helper()
	found := readAll(t, p)
	for body, want := range a.at {
		got, ok := found[body]
		require.True(t, ok && got == want, "acknowledged and lost: %v; %d of %d are left", want, len(found), len(a.at))
	}
}

// The device is a sparse file on a tmpfs. While that is full, writes to new blocks fail.
func TestDiskFailsWritesForAMoment(t *testing.T) {
	dir := t.TempDir()
	backing, store := filepath.Join(dir, "backing"), filepath.Join(dir, "store")
	image := filepath.Join(backing, "image")
	mount(t, backing, "-t", "tmpfs", "-o", "size=24m", "tmpfs")
	makeVolume(t, image, "mkfs.ext4", "-b", "4096", "-O", "^has_journal", "-e", "continue")
	mount(t, store, "-o", "loop", image)

	a, p := newAcked(), start(t, dir, syncFlush)
	require.Nil(t, a.sendUpTo(t, p, 10, 100))
	fill(t, filepath.Join(backing, "filler"))
	// A message must be larger than a folio, or the next write makes all of its pages dirty again.
	require.NotNil(t, a.sendUpTo(t, p, 1, 4<<20-100), "the device fails")
	shell(t, "mount", "-o", "remount,size=600m", backing)
	require.NotNil(t, a.sendUpTo(t, p, 1, 100), "the failure is not forgotten")
	p.kill()

	p = start(t, dir, syncFlush)
	require.Nil(t, a.sendUpTo(t, p, 5000, 100))
	p.kill()
	shell(t, "umount", store)
	shell(t, "mount", "-o", "loop", image, store)
	a.requireAll(t, start(t, dir, syncFlush))
}

func TestDiskOfBtrfsRunsFull(t *testing.T) {
	dir := t.TempDir()
	image, store := filepath.Join(dir, "image"), filepath.Join(dir, "store")
	makeVolume(t, image, "mkfs.btrfs")
	mount(t, store, "-o", "loop", image)

	a, p := newAcked(), start(t, dir, syncFlush)
	require.Nil(t, a.sendUpTo(t, p, 100, 1000))
	filler := filepath.Join(store, "filler")
	fill(t, filler)
	refusal := a.sendUpTo(t, p, 5000, 51<<10)
	require.NotNil(t, refusal)
	t.Log(refusal.Remark)
	require.GreaterOrEqual(t, len(readAll(t, p)), 100, "reads go on")

	require.NoError(t, os.Remove(filler))
	shell(t, "sync", "--file-system", store)
	p.kill()
	p = start(t, dir, syncFlush)
	a.requireAll(t, p)
	require.Nil(t, a.sendUpTo(t, p, 100, 1000))
}
