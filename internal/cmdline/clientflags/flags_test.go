package clientflags

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/internal/testkit/testcert"
)

func parse(t *testing.T, profile string, args ...string) *Flags {
	name := filepath.Join(t.TempDir(), "profile")
	require.NoError(t, os.WriteFile(name, []byte(profile), 0o600))
	t.Setenv(ProfileEnv, name)
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	f := AddStandard(fs)
	require.NoError(t, fs.Parse(args))
	return f
}

func TestFlagsOverrideTheProfile(t *testing.T) {
	user, tls, err := parse(t, "access-key=a\r\nsecret-key = s \r\ntls-server-name=mq", "--access-key", "b").Load()
	require.NoError(t, err)
	require.Equal(t, client.Credentials{AccessKey: "b", SecretKey: "s"}, user)
	require.Equal(t, "mq", tls.ServerName)
	require.False(t, tls.InsecureSkipVerify)

	_, tls, err = parse(t, "").Load()
	require.NoError(t, err)
	require.Nil(t, tls)
}

func TestPEMWithByteOrderMarks(t *testing.T) {
	c := testcert.NewAuthority(t).WithByteOrderMarks(t)
	_, _, err := parse(t, "", "--tls-ca", c.CertPath, "--tls-cert", c.CertPath, "--tls-key", c.KeyPath).Load()
	require.NoError(t, err)
}

func TestErrorsNameTheCauseButNoSecret(t *testing.T) {
	for profile, want := range map[string]string{
		"secret-key=hunter2":     "go together",
		"secret-key=\nhunter2":   "profile:2: unknown key",
		"secret-key=\xc3hunter2": "profile: line 1 is not UTF-8",
		"tls=maybe":              "profile:1: tls must be true or false",
		"tls-cert=c.pem":         "go together",
		"tls-ca=profile":         "holds no PEM certificate",
		"tls-ca=missing.pem":     "missing.pem",
	} {
		_, _, err := parse(t, profile).Load()
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestProfileMayBeAPipeWithCommentsInAnyEncoding(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	_, err = w.WriteString("! \xc3\xdc\xc2\xeb\n# \xc3\xdc\xc2\xeb\naccess-key=a\nsecret-key=s\n")
	require.NoError(t, errors.Join(err, w.Close()))
	user, _, err := parse(t, "", "--profile", fmt.Sprint("/dev/fd/", r.Fd())).Load()
	require.NoError(t, err)
	require.Equal(t, client.Credentials{AccessKey: "a", SecretKey: "s"}, user)
}

func TestRedact(t *testing.T) {
	require.Equal(t, strings.Fields("-secret-key ****** -t T --secret-key=****** -quiet"),
		Redact(strings.Fields("-secret-key a -t T --secret-key=b=c -quiet")))
}
