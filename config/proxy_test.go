package config

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func loadProxy(text string) (*Set, []Problem, error) {
	f, err := parseProxyFile(text, "rmq-proxy.json")
	if err != nil {
		return nil, nil, err
	}
	set := NewProxySet()
	warnings, err := set.Load(f)
	return set, warnings, err
}

const lenientProxyFile = "\ufeff{ // comment\r\n" + `"nameSrvAddr": "a:1;b:2", /* two
	lines */ "grpc_server_port": "9", "proxyMode": "local", "maxMessageSize": null,
	"tlsTestModeEnable": false, "tlsCertPath": "/a//b,}",
	"innerClientAuthenticationCredentials": {"accessKey": "a",
		"secretKey": "b"},
	"grpcServerProt": 1,
}`

func TestProxyFileIsAsLenientAsJavas(t *testing.T) {
	set, warnings, err := loadProxy(lenientProxyFile)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(warnings), "rmq-proxy.json:7: grpcServerProt=1: unknown key; did you mean grpcServerPort?")
	p := set.Proxy()
	require.Equal(t, []any{"a:1;b:2", 9, ProxyModeLocal, 4 << 20},
		[]any{p.NamesrvAddr, p.GrpcServerPort, p.ProxyMode, p.MaxMessageSize})
	require.Equal(t, "/a//b,}", set.Own().TlsServerCertPath)
	require.Equal(t, `{"accessKey":"a","secretKey":"b"}`, set.Auth().InnerClientAuthenticationCredentials)
}

func TestProxyFileErrorsNameTheLine(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		_, _, err := loadProxy(text)
		require.ErrorContains(t, err, "rmq-proxy.json:"+want)
	}
	f("", "1: is not JSON")
	f("[]", "1: want an object")
	f("{\n\"a\": 1\n\"b\": 2}", "3: is not JSON")
	f("{}\n{}", "2: is not JSON")
	f("{\n\"grpcServerPort\": 70000}", "2: grpcServerPort=70000: want a whole number")
	f("{\n\"grpcServerPort\": 8080}", "2: grpcServerPort=8080: want a port other")
	f(`{"remotingAccessAddr": "http://a"}`, "1: remotingAccessAddr=http://a: want one host")
	f(`{"namesrvAddr": ["a:1"]}`, "1: namesrvAddr=")
}

func TestProxyFileIsFound(t *testing.T) {
	home := t.TempDir()
	t.Setenv("RMQ_PROXY_HOME", home)
	f, err := LoadProxyFile("")
	require.NoError(t, err)
	require.Nil(t, f)
	require.NoError(t, os.Mkdir(filepath.Join(home, "conf"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(home, "conf", "rmq-proxy.json"), []byte(`{"a": 1}`), 0o644))
	f, err = LoadProxyFile("")
	require.NoError(t, err)
	require.Len(t, f.Entries, 1)
	t.Setenv("JAVA_OPT_EXT", "-D"+proxyFileProperty+"="+filepath.Join(home, "missing.json"))
	_, err = LoadProxyFile("")
	require.ErrorContains(t, err, "missing.json")
}

// Any text either loads or fails with a Problems.
func FuzzProxyFile(f *testing.F) {
	f.Add(lenientProxyFile)
	f.Fuzz(func(t *testing.T, text string) {
		if _, _, err := loadProxy(text); err != nil {
			require.ErrorIs(t, err, ErrInvalid)
		}
	})
}
