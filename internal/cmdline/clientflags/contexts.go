package clientflags

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"skylark/config"
	"skylark/internal/nearest"
	"skylark/internal/vfs"
)

// ContextEnv names the context that is used without --context.
const ContextEnv = "SKYLARK_CONTEXT"

const contextSuffix, currentFile = ".conf", "current"

var contextName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// ErrNoContext is the error for an unknown name.
var ErrNoContext = errors.New("does not exist")

// Context is a cluster with the way to reach it. Its file is a profile with the further keys namesrv and cluster.
type Context struct {
	Name    string `json:"name"`
	Current bool   `json:"current"`
	Namesrv string `json:"namesrv"`
	Cluster string `json:"cluster,omitempty" table:"optional"`
	User    string `json:"user,omitempty" table:"optional"`
	File    string `json:"file"`
}

// Contexts is the directory of a user's contexts. It is empty for a user without a home, who has none.
type Contexts string

// UserContexts returns ~/.config/skylark/contexts, or its place on this system.
func UserContexts() Contexts {
	dir, _ := os.UserConfigDir()
	if dir = cmp.Or(os.Getenv("XDG_CONFIG_HOME"), dir); dir == "" {
		return ""
	}
	return Contexts(filepath.Join(dir, "skylark", "contexts"))
}

func (d Contexts) path(file string) string { return filepath.Join(string(d), file) }

// Names lists the contexts in order.
func (d Contexts) Names() (names []string) {
	entries, _ := os.ReadDir(string(d)) // most users have none
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), contextSuffix); ok && contextName.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}

func (d Contexts) require(name string) error {
	if names := d.Names(); !slices.Contains(names, name) {
		return fmt.Errorf("context %q %w%s", name, ErrNoContext, nearest.Hint(name, names))
	}
	return nil
}

func (d Contexts) current() (string, error) {
	if len(d.Names()) == 0 { // or the home is another user's
		return "", nil
	}
	name, err := os.ReadFile(d.path(currentFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return strings.TrimSpace(string(name)), err
}

// Get reads a context.
func (d Contexts) Get(name string) (Context, error) {
	current, err := d.current()
	c := Context{Name: name, Current: name == current, File: d.path(name + contextSuffix)}
	if err = cmp.Or(d.require(name), err); err != nil {
		return c, err
	}
	file, err := readProfile(c.File)
	if err != nil {
		return c, err
	}
	value := func(key string) string { return strings.TrimSpace(file.Map()[key]) }
	if c.Namesrv, c.Cluster, c.User = value("namesrv"), value("cluster"), value("access-key"); c.Namesrv == "" {
		return c, fmt.Errorf("%s: the key namesrv is missing", c.File)
	} else if strings.ContainsAny(c.Namesrv, `"'`) {
		return c, fmt.Errorf("%s: write the values without quotes", c.File)
	}
	return c, nil
}

// Choose returns the context of a command, or the zero value. The current one does not count if the command is given
// servers in another way, since those must not get its credentials.
func (d Contexts) Choose(flagValue string, hasServers bool) (c Context, err error) {
	name := flagValue
	if name == "" && !hasServers {
		if name = os.Getenv(ContextEnv); name == "" && os.Getenv("NAMESRV_ADDR") == "" {
			name, err = d.current()
		}
	}
	if name == "" {
		return c, err
	}
	return d.Get(name)
}

// Use makes a context the current one, or with "" none.
func (d Contexts) Use(name string) error {
	if name == "" && len(d.Names()) == 0 {
		return nil
	} else if err := d.require(name); name != "" && err != nil {
		return err
	}
	return vfs.WriteSecret(vfs.OS, d.path(currentFile), []byte(name+"\n"))
}

// Delete removes a context, also one that cannot be read.
func (d Contexts) Delete(name string) error {
	current, err := d.current()
	if err = cmp.Or(d.require(name), err); err == nil && current == name {
		err = d.Use("")
	}
	if err != nil {
		return err
	}
	return os.Remove(d.path(name + contextSuffix))
}

// Save writes a context with the values of loaded flags. Only its owner can read the file.
func (d Contexts) Save(c Context, f *Flags) (err error) {
	if !contextName.MatchString(c.Name) {
		return fmt.Errorf("the name %q must have 1 to 64 letters, digits, '.', '_' or '-', and begin with a letter or digit",
			c.Name)
	} else if d == "" {
		return errors.New("contexts need $HOME or $XDG_CONFIG_HOME")
	}
	values := map[string]string{"namesrv": c.Namesrv, "cluster": c.Cluster}
	f.own.VisitAll(func(one *pflag.Flag) {
		switch value := one.Value.String(); {
		case value == one.DefValue || err != nil:
		case value != strings.TrimSpace(value):
			err = fmt.Errorf("--%s begins or ends with a space, which a context cannot keep", one.Name)
		case isPath(one.Name):
			values[one.Name], err = filepath.Abs(value)
		default:
			values[one.Name] = value
		}
	})
	if err == nil {
		err = os.MkdirAll(string(d), 0o700)
	}
	if err != nil {
		return err
	}
	return vfs.WriteSecret(vfs.OS, d.path(c.Name+contextSuffix), []byte(new(config.File).Edited(values)))
}
