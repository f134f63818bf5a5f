// Package clientflags gives the command-line tools the same flags for credentials and TLS.
package clientflags

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"skylark/client"
	"skylark/config"
	"skylark/internal/textenc"
)

// ProfileEnv names the profile that is used without --profile.
const ProfileEnv = "SKYLARK_PROFILE"

// Flags holds the values of the flags. A profile is a properties file whose keys are the flags' names; flags override it.
type Flags struct {
	own *pflag.FlagSet // those that a profile may set

	profile, context          string
	credentials               client.Credentials
	tls, insecure             bool
	ca, cert, key, serverName string
}

// Add defines the flags in fs.
func Add(fs *pflag.FlagSet) *Flags {
	f := &Flags{own: pflag.NewFlagSet("", pflag.ContinueOnError)}
	f.own.StringVar(&f.credentials.AccessKey, "access-key", "", "`USER` who signs the requests")
	f.own.StringVar(&f.credentials.SecretKey, "secret-key", "", "that user's `PASSWORD`; ps shows it, so prefer --profile")
	f.own.BoolVar(&f.tls, "tls", false, "connect with TLS; the other --tls flags imply it")
	f.own.StringVar(&f.ca, "tls-ca", "", "PEM `FILE` of the authorities to trust (default: the system's)")
	f.own.StringVar(&f.cert, "tls-cert", "", "PEM `FILE` of the client certificate")
	f.own.StringVar(&f.key, "tls-key", "", "PEM `FILE` of its key")
	f.own.StringVar(&f.serverName, "tls-server-name", "", "`NAME` expected in the servers' certificates (default: the host)")
	f.own.BoolVar(&f.insecure, "tls-insecure", false, "accept any server certificate, such as the test certificate")
	fs.AddFlagSet(f.own)
	fs.StringVar(&f.profile, "profile", "", "`FILE` with credentials and TLS flags as key=value (default $"+ProfileEnv+")")
	return f
}

// AddStandard is Add for a set of Go's package flag.
func AddStandard(fs *flag.FlagSet) *Flags {
	declared := pflag.NewFlagSet("", pflag.ContinueOnError)
	f := Add(declared)
	declared.VisitAll(func(one *pflag.Flag) {
		define := fs.Func
		if one.NoOptDefVal != "" {
			define = fs.BoolFunc
		}
		define(one.Name, one.Usage, func(value string) error { return declared.Set(one.Name, value) })
	})
	return f
}

// Enter has Load take from a context what flags and --profile leave open. The zero Context has no effect.
func (f *Flags) Enter(c Context) { f.context = c.File }

// SecretKey points to the value of that flag.
func (f *Flags) SecretKey() *string { return &f.credentials.SecretKey }

// Load reads the files that the parsed flags name. The TLS configuration is nil for plain connections.
func (f *Flags) Load() (client.Credentials, *tls.Config, error) {
	name := f.profile
	if f.context == "" {
		name = cmp.Or(name, os.Getenv(ProfileEnv))
	} else if err := f.loadProfile(f.context, "namesrv", "cluster"); err != nil {
		return client.Credentials{}, nil, err
	}
	if name != "" {
		if err := f.loadProfile(name); err != nil {
			return client.Credentials{}, nil, fmt.Errorf("--profile: %w", err)
		}
	}
	if (f.credentials.AccessKey == "") != (f.credentials.SecretKey == "") {
		return client.Credentials{}, nil, errors.New("--access-key and --secret-key go together")
	}
	c, err := f.tlsConfig()
	return f.credentials, c, err
}

// maxProfileBytes is more than config.Parse takes, so that its error names the limit.
const maxProfileBytes = 2 << 20

// readProfile reads the file once, since it may be a pipe. It refuses a value in another encoding than UTF-8, because such
// a password would only be wrong.
func readProfile(name string) (*config.File, error) {
	in, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	data, err := io.ReadAll(io.LimitReader(in, maxProfileBytes))
	if err != nil {
		return nil, err
	}
	file, err := config.Parse(string(data), name)
	if err != nil {
		return nil, err
	}
	if text, _ := textenc.DecodeWide(string(data)); !utf8.ValidString(text) { // Parse has decoded it too
		for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
			if start := strings.TrimSpace(line) + "#"; start[0] != '#' && start[0] != '!' && textenc.Doubtful(line) {
				return nil, fmt.Errorf("%s: line %d %s", name, i+1, textenc.NotUTF8)
			}
		}
	}
	return file, nil
}

func isPath(key string) bool { return key == "tls-ca" || key == "tls-cert" || key == "tls-key" }

func (f *Flags) loadProfile(name string, otherKeys ...string) error {
	file, err := readProfile(name)
	if err != nil {
		return err
	}
	for _, e := range file.Entries {
		one := f.own.Lookup(e.Key)
		if slices.Contains(otherKeys, e.Key) {
			continue
		} else if one == nil { // not quoted: it may be a password on a line of its own
			return fmt.Errorf("%s:%d: unknown key; the keys are access-key, secret-key and the tls flags", name, e.Line)
		}
		if one.Changed {
			continue
		}
		value := strings.TrimSpace(e.Value)
		if isPath(e.Key) && value != "" && !filepath.IsAbs(value) {
			value = filepath.Join(filepath.Dir(name), value)
		}
		if err := one.Value.Set(value); err != nil {
			return fmt.Errorf("%s:%d: %s must be true or false", name, e.Line, e.Key)
		}
	}
	return nil
}

func (f *Flags) tlsConfig() (*tls.Config, error) {
	switch {
	case !f.tls && !f.insecure && f.ca+f.cert+f.key+f.serverName == "":
		return nil, nil
	case (f.cert == "") != (f.key == ""):
		return nil, errors.New("--tls-cert and --tls-key go together")
	}
	c := &tls.Config{ServerName: f.serverName, InsecureSkipVerify: f.insecure}
	if f.ca != "" {
		pem, err := os.ReadFile(f.ca)
		if err != nil {
			return nil, fmt.Errorf("--tls-ca: %w", err)
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(textenc.PEM(pem)) {
			return nil, fmt.Errorf("--tls-ca: %s holds no PEM certificate", f.ca)
		}
	}
	if f.cert != "" {
		cert, certErr := os.ReadFile(f.cert)
		key, keyErr := os.ReadFile(f.key)
		pair, err := tls.X509KeyPair(textenc.PEM(cert), textenc.PEM(key))
		if err = cmp.Or(certErr, keyErr, err); err != nil {
			return nil, fmt.Errorf("--tls-cert %s, --tls-key %s: %w", f.cert, f.key, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// Redact returns a copy of a command line without the value of --secret-key.
func Redact(args []string) []string {
	out := make([]string, len(args))
	hideNext := false
	for i, arg := range args {
		name, _, joined := strings.Cut(arg, "=")
		secret := name == "-secret-key" || name == "--secret-key"
		switch {
		case hideNext:
			arg = "******"
		case secret && joined:
			arg = name + "=******"
		}
		out[i], hideNext = arg, secret && !joined
	}
	return out
}
