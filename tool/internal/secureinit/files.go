// Package secureinit writes what a protected cluster needs: an authority, certificates, an administrator and the
// configuration lines.
package secureinit

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"skylark/config"
	"skylark/internal/certs"
	"skylark/internal/vfs"
)

// serverName is in every server certificate, so that the tools also reach servers whose addresses were not known yet.
const serverName = "skylark.internal"

const maxDays = 36500

var (
	userPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)
	hostPattern = regexp.MustCompile(`^(\*\.)?[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*$`)
)

// Options are the flags of `skylark secure init`.
type Options struct {
	Dir   string   // missing or empty
	Hosts []string // names and addresses of the servers, besides loopback
	Admin string
	Days  int
	// Group, a name or a number, may read the files that servers need. Empty means none.
	Group string
}

// packageGroup is the group of the packages' units.
const packageGroup = "skylark"

// DefaultGroup is the packages' group if root runs the command on a host that has it, and otherwise empty.
func DefaultGroup() string {
	if _, err := user.LookupGroup(packageGroup); err != nil || os.Geteuid() != 0 {
		return ""
	}
	return packageGroup
}

// groupID returns -1 for no group.
func (o Options) groupID() (int, error) {
	if o.Group == "" {
		return -1, nil
	}
	if id, err := strconv.ParseUint(o.Group, 10, 31); err == nil {
		return int(id), nil
	}
	group, err := user.LookupGroup(o.Group)
	if err != nil {
		return 0, fmt.Errorf("--group: %w", err)
	}
	return strconv.Atoi(group.Gid)
}

// Validate names the flag that is wrong.
func (o Options) Validate() error {
	switch {
	case o.Dir == "":
		return errors.New("--dir is empty")
	case !userPattern.MatchString(o.Admin):
		return fmt.Errorf("--admin %q must be 1 to 64 letters, digits or ._@-", o.Admin)
	case o.Days < 1 || o.Days > maxDays:
		return fmt.Errorf("--days %d is not between 1 and %d", o.Days, maxDays)
	}
	for _, host := range o.Hosts {
		if net.ParseIP(host) == nil && !hostPattern.MatchString(host) {
			return fmt.Errorf("--hosts: %q is neither an ASCII host name nor an IP address; leave out ports", host)
		}
	}
	_, err := o.groupID()
	return err
}

// Write makes the files. It never replaces one, and removes its own if it fails.
func Write(o Options) (err error) {
	if err := o.Validate(); err != nil {
		return err
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return err
	}
	if entries, _ := os.ReadDir(o.Dir); len(entries) > 0 { // other errors show below
		return fmt.Errorf("%s is not empty, and may hold keys in use; choose another --dir", o.Dir)
	}
	files, err := contents(o)
	if err != nil {
		return err
	}
	gid, _ := o.groupID() // validated
	if err := makeDir(o.Dir, gid); err != nil {
		return err
	}
	for name, data := range files {
		mode := modeOf(name, gid >= 0)
		var f *os.File
		if f, err = os.OpenFile(filepath.Join(o.Dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return err
		}
		defer func() {
			if err != nil {
				err = errors.Join(err, os.Remove(f.Name()))
			}
		}()
		_, err = f.Write(data)
		if err = errors.Join(err, f.Chown(-1, gid), f.Chmod(mode), f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return vfs.OS.SyncDir(o.Dir)
}

// makeDir makes dir and its parents so that the group can enter them, whatever the umask.
func makeDir(dir string, gid int) error {
	if gid < 0 {
		return os.MkdirAll(dir, 0o700)
	}
	if _, err := os.Stat(filepath.Dir(dir)); errors.Is(err, fs.ErrNotExist) {
		if err := makeDir(filepath.Dir(dir), gid); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Chown(dir, -1, gid); err != nil {
		return fmt.Errorf("--group: %w", err)
	}
	return os.Chmod(dir, 0o750)
}

// ClosedParent returns a directory above Dir that the servers' group cannot enter, or "".
func (o Options) ClosedParent() string {
	gid, _ := o.groupID()
	dir, _ := filepath.Abs(o.Dir)
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	for gid >= 0 && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		var info unix.Stat_t
		if unix.Stat(dir, &info) == nil && info.Mode&0o001 == 0 && (int(info.Gid) != gid || info.Mode&0o010 == 0) {
			return dir
		}
	}
	return ""
}

// modeOf keeps the keys of the authority and of the administrator from the servers.
func modeOf(name string, hasGroup bool) fs.FileMode {
	switch ext := filepath.Ext(name); {
	case ext == ".pem":
		return 0o644
	case hasGroup && (ext == ".conf" || ext == ".json" || name == "server.key"):
		return 0o640
	}
	return 0o600
}

func contents(o Options) (map[string][]byte, error) {
	ca, err := certs.NewAuthority(time.Duration(o.Days) * 24 * time.Hour)
	if err != nil {
		return nil, err
	}
	server, err := ca.Issue(serverName, append([]string{serverName, "localhost", "127.0.0.1", "::1"}, o.Hosts...)...)
	if err != nil {
		return nil, err
	}
	admin, err := ca.Issue(o.Admin)
	if err != nil {
		return nil, err
	}
	password := rand.Text()
	settings := map[string]string{
		"tls.server.mode":           "enforcing",
		"tls.test.mode.enable":      "false",
		"tls.server.certPath":       filepath.Join(o.Dir, "server.pem"),
		"tls.server.keyPath":        filepath.Join(o.Dir, "server.key"),
		"tls.cluster.mode":          "require",
		"tls.cluster.certPath":      filepath.Join(o.Dir, "server.pem"),
		"tls.cluster.keyPath":       filepath.Join(o.Dir, "server.key"),
		"tls.cluster.trustCertPath": filepath.Join(o.Dir, "ca.pem"),
	}
	tls := new(config.File).Edited(settings)
	innerName, innerSecret := "brokers-"+rand.Text()[:8], rand.Text()
	proxy := map[string]any{"authenticationEnabled": true, "authorizationEnabled": true,
		"innerClientAuthenticationCredentials": map[string]string{"accessKey": innerName, "secretKey": innerSecret}}
	for key, value := range settings {
		proxy[key] = value
	}
	proxyFile, err := json.MarshalIndent(proxy, "", "  ")
	return map[string][]byte{
		"rmq-proxy.json": append(proxyFile, '\n'),
		"ca.pem":         ca.Cert, "ca.key": ca.Key,
		"server.pem": server.Cert, "server.key": server.Key,
		"admin.pem": admin.Cert, "admin.key": admin.Key,
		"namesrv.conf": []byte(tls), "controller.conf": []byte(tls),
		"broker.conf":   fmt.Appendf([]byte(tls), brokerLines, o.Admin, password, innerName, innerSecret),
		"admin.profile": fmt.Appendf(nil, profileLines, o.Admin, password),
		"tools.yml":     fmt.Appendf(nil, "accessKey: %q\nsecretKey: %q\n", o.Admin, password),
	}, err
}

const brokerLines = `authenticationEnabled=true
authorizationEnabled=true
initAuthenticationUser={"username":%q,"password":%q}
innerClientAuthenticationCredentials={"accessKey":%q,"secretKey":%q}
`

const profileLines = `access-key=%s
secret-key=%s
tls-ca=ca.pem
tls-cert=admin.pem
tls-key=admin.key
tls-server-name=` + serverName + "\n"
