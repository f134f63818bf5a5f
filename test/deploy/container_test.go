//go:build interop

package deploy

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/launch"
)

// The limits of every container.
const memoryBytes, volumeBytes = 128 << 20, 512 << 20

// image is unpacked for runc. Its containers share a network namespace that has only loopback.
type image struct {
	*site
	root, network string
	uid           int
	Config        struct {
		User, WorkingDir     string
		Env, Entrypoint, Cmd []string
	}
}

func (s *site) unpack(file string) *image {
	var manifest []struct {
		Config string
		Layers []string
	}
	im := &image{site: s, root: s.t.TempDir(), network: "skylark-" + rand.Text()}
	s.output("tar", "xf", file)
	require.NoError(s.t, json.Unmarshal([]byte(s.output("cat", "manifest.json")), &manifest))
	require.NoError(s.t, json.Unmarshal([]byte(s.output("cat", manifest[0].Config)), im))
	_, err := fmt.Sscanf(im.Config.User, "%d:", &im.uid)
	require.NoError(s.t, err)
	s.output("tar", "xf", manifest[0].Layers[0], "-C", im.root)
	s.output("ip", "netns", "add", im.network)
	s.t.Cleanup(func() { s.output("ip", "netns", "delete", im.network) })
	s.output("ip", "-n", im.network, "link", "set", "lo", "up")
	return im
}

// volume returns a new file system that belongs to the image's user.
func (im *image) volume() string {
	dir := im.t.TempDir()
	im.output("mkfs.ext4", "-q", "-E", fmt.Sprintf("root_owner=%d:%[1]d", im.uid), dir+".ext4",
		fmt.Sprint(volumeBytes>>20, "M"))
	im.output("mount", "-o", "loop", dir+".ext4", dir)
	im.t.Cleanup(func() { im.output("umount", "--lazy", dir) })
	return dir
}

// file returns a new file that belongs to the image's user.
func (im *image) file(text string) string {
	name := im.t.TempDir() + "/file"
	require.NoError(im.t, os.WriteFile(name, []byte(text), 0o644))
	require.NoError(im.t, os.Chown(name, im.uid, im.uid))
	return name
}

// service is what a Compose file says of a container. A mount is "source:destination".
type service struct{ command, env, mounts []string }

type container struct {
	*image
	*launch.Process
	id string
}

// run starts a container with a read-only root, no capabilities and a new host name.
func (im *image) run(sv service) *container {
	type object = map[string]any
	c, bundle := &container{image: im, id: "skylark-" + rand.Text()[:8]}, im.t.TempDir()
	mounts := []object{{"destination": "/proc", "type": "proc"}, {"destination": "/dev", "type": "tmpfs"},
		{"destination": "/sys/fs/cgroup", "type": "cgroup", "options": []string{"ro"}}}
	for _, m := range append(sv.mounts, im.file("127.0.0.1 localhost namesrv "+c.id+"\n")+":/etc/hosts") {
		source, destination, _ := strings.Cut(m, ":")
		mounts = append(mounts, object{"destination": destination, "source": source, "type": "bind", "options": []string{"bind"}})
	}
	if sv.command == nil {
		sv.command = im.Config.Cmd
	}
	spec, err := json.Marshal(object{"ociVersion": "1.0.2", "hostname": c.id, "mounts": mounts,
		"root": object{"path": im.root, "readonly": true},
		"process": object{"user": object{"uid": im.uid, "gid": im.uid}, "cwd": im.Config.WorkingDir, "noNewPrivileges": true,
			"args": slices.Concat(im.Config.Entrypoint, sv.command), "env": slices.Concat(im.Config.Env, sv.env)},
		"linux": object{"resources": object{"memory": object{"limit": memoryBytes}}, "namespaces": []object{{"type": "pid"},
			{"type": "mount"}, {"type": "uts"}, {"type": "network", "path": "/run/netns/" + im.network}}}})
	require.NoError(im.t, err)
	require.NoError(im.t, os.WriteFile(bundle+"/config.json", spec, 0o600))
	c.Process = im.start("runc", "run --bundle %s %s", bundle, c.id)
	im.t.Cleanup(func() { _ = exec.Command("runc", "delete", "--force", c.id).Run() }) // it may have ended
	return c
}

func (c *container) awaitLog(pattern string) *container {
	c.t.Helper()
	require.Eventually(c.t, func() bool { return c.Ended() != nil || regexp.MustCompile(pattern).MatchString(c.Tail()) },
		waitLimit, 10*time.Millisecond, pattern)
	require.NoError(c.t, c.Ended())
	return c
}

// exec runs a command in the container, which must succeed.
func (c *container) exec(command ...string) string {
	c.t.Helper()
	return c.output("runc", append([]string{"exec", c.id}, command...)...)
}

// awaitHealthy repeats a health check until it passes.
func (c *container) awaitHealthy(command ...string) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		return c.Ended() != nil || exec.Command("runc", append([]string{"exec", c.id}, command...)...).Run() == nil
	}, waitLimit, 20*time.Millisecond, "%q", command)
	require.NoError(c.t, c.Ended())
}
