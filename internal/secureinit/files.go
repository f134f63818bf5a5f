// Package secureinit writes what a protected cluster needs: an authority, certificates, an administrator and the
// configuration lines.
package secureinit

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"skylark/config"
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
	return nil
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
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return err
	}
	for name, data := range files {
		mode := fs.FileMode(0o600)
		if strings.HasSuffix(name, ".pem") {
			mode = 0o644
		}
		var f *os.File
		if f, err = os.OpenFile(filepath.Join(o.Dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode); err != nil {
			return err
		}
		defer func() {
			if err != nil {
				err = errors.Join(err, os.Remove(f.Name()))
			}
		}()
		_, err = f.Write(data)
		if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return vfs.OS.SyncDir(o.Dir)
}

func contents(o Options) (map[string][]byte, error) {
	ca, err := NewAuthority(time.Duration(o.Days) * 24 * time.Hour)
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
	tls := new(config.File).Edited(map[string]string{
		"tls.server.mode":           "enforcing",
		"tls.test.mode.enable":      "false",
		"tls.server.certPath":       filepath.Join(o.Dir, "server.pem"),
		"tls.server.keyPath":        filepath.Join(o.Dir, "server.key"),
		"tls.cluster.mode":          "require",
		"tls.cluster.certPath":      filepath.Join(o.Dir, "server.pem"),
		"tls.cluster.keyPath":       filepath.Join(o.Dir, "server.key"),
		"tls.cluster.trustCertPath": filepath.Join(o.Dir, "ca.pem"),
	})
	return map[string][]byte{
		"ca.pem": ca.Cert, "ca.key": ca.Key,
		"server.pem": server.Cert, "server.key": server.Key,
		"admin.pem": admin.Cert, "admin.key": admin.Key,
		"namesrv.conf": []byte(tls), "controller.conf": []byte(tls),
		"broker.conf":   fmt.Appendf([]byte(tls), brokerLines, o.Admin, password, rand.Text()[:8], rand.Text()),
		"admin.profile": fmt.Appendf(nil, profileLines, o.Admin, password),
		"tools.yml":     fmt.Appendf(nil, "accessKey: %q\nsecretKey: %q\n", o.Admin, password),
	}, nil
}

const brokerLines = `authenticationEnabled=true
authorizationEnabled=true
initAuthenticationUser={"username":%q,"password":%q}
innerClientAuthenticationCredentials={"accessKey":"brokers-%s","secretKey":%q}
`

const profileLines = `access-key=%s
secret-key=%s
tls-ca=ca.pem
tls-cert=admin.pem
tls-key=admin.key
tls-server-name=` + serverName + "\n"
