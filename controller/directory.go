package controller

import (
	"fmt"
	"os"
	"path"
	"strings"

	"skylark/controller/node"
	"skylark/internal/vfs"
)

// listenTicks is how long an empty controller that lists only itself listens for a group before it founds one.
const listenTicks = 5

// storeDir is the directory of this member's log.
func (c *Controller) storeDir() string {
	base := c.settings().ControllerStorePath
	if base == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			home = "."
		}
		base = path.Join(home, "DledgerController")
	}
	return path.Join(base, "skylark-"+strings.NewReplacer(":", "_", "/", "_").Replace(c.members.self.id))
}

// openNode reads this member's log.
func (c *Controller) openNode() (*node.Node, error) {
	dir := c.storeDir()
	if java := path.Join(path.Dir(dir), "dledger-"+c.members.self.id); exists(c.o.FS, java) && !exists(c.o.FS, dir) {
		c.o.Log.Warn("there is the log of a Java controller; it is not read: brokers have to register anew", "dir", java)
	}
	if err := c.refuseRenamed(dir); err != nil {
		return nil, err
	}
	return node.Open(c.nodeConfig())
}

func exists(fsys vfs.FS, name string) bool {
	_, err := fsys.Stat(name)
	return err == nil
}

func (c *Controller) nodeConfig() node.Config {
	addrs := map[string]string{}
	for _, m := range c.members.members {
		addrs[m.id] = m.addr
	}
	return node.Config{Group: c.members.group, Self: c.members.self.id, Peers: c.members.ids(), Addrs: addrs, FS: c.o.FS,
		Dir: c.storeDir(), ListenTicks: listenTicks, Log: c.o.Log}
}

// refuseRenamed keeps a sole controller whose id was changed from starting empty beside its old directory.
func (c *Controller) refuseRenamed(dir string) error {
	if len(c.members.members) > 1 || exists(c.o.FS, dir) {
		return nil
	}
	names, _ := c.o.FS.List(path.Dir(dir)) // opening the node reports what is wrong with the parent
	for _, name := range names {
		other := path.Join(path.Dir(dir), name)
		if strings.HasPrefix(name, "skylark-") && !strings.HasPrefix(other, dir+".") && exists(c.o.FS, path.Join(other, "lock")) {
			return fmt.Errorf("controller: there is no log for the id %s, but there is %s. Restore controllerDLegerSelfId "+
				"(or jRaftServerId), or run `mkdir %s` to start a new, empty group", c.members.self.id, other, dir)
		}
	}
	return nil
}

// RecoverAlone makes a controller that has not been started the only member of a new group, with the decisions that its
// directory still holds. It is the last resort when a majority of the group has lost its data;
// see docs/manual/controllers.md.
func (c *Controller) RecoverAlone() error { return node.RecoverAlone(c.nodeConfig()) }
