package cli

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
	"skylark/internal/ops"
	"skylark/skylarktest"
)

func TestSettingsExplainThemselves(t *testing.T) {
	s := newShell(t)
	s.ok("config list -s retention", "fileReservedTime +72 +h +72 +live +Sets the retention time")
	s.ok("config set fileReservedTime 96")
	s.ok("config get fileReservedTime", "^default: +72", "^unit: +h", " 96 +changed$")
	s.ok("config set ackMessageThreadPoolNums 5")
	s.ok("config get ackMessageThreadPoolNums", "^change: +restart", "VALUE +IN-FORCE", " 5 +16 +pending-restart,changed$")
	list := result[ops.Page[ops.ExplainedSetting]](s, "config list").Items
	require.Equal(t, "ackMessageThreadPoolNums", list[0].Key)
	require.Equal(t, []string{"changed"}, list[1].Marks)
	for _, e := range list {
		require.NotEmpty(t, e.Meaning, e.Key)
		require.True(t, e.Change != "none" || e.Marks != nil, e.Key)
	}
	s.ok("config set ackMessageThreadPoolNums 16")
	require.NotContains(t, s.ok("config list --changed", "fileReservedTime"), "ackMessage")
	s.ok("config list --all", "serverWorkerThreads .* none ")
	s.ok("config list -s serverWorkerThr", "serverWorkerThreads")
	s.ok("config get masterAddrs", "leads to the current master")
	require.Equal(t, []string{"SYNC_FLUSH", "ASYNC_FLUSH"}, result[ops.SettingDetail](s, "config get flushDiskType").Choices)
	require.Empty(t, result[ops.SettingDetail](s, "config get fileReservedTime").Choices)
	s.expect(ExitNotFound, "config get fileReserveTime", "fileReservedTime")

	s.ok("topic create chat --type LITE", "warning: .* enableLmq=true", "warning: .* enableMultiDispatch=true")
	s.input = `groups: [{name: g, maxRetries: "5", ordered: "true"}]`
	s.ok("apply -")
	s.ok("export", "maxRetries: 5", "ordered: true")
	for text, want := range map[string]string{
		"groups:\n- {name: g, maxRetries: five}": "line 2: maxRetries: want a whole number",
		"groups:\n- {name: g, ordered: [1]}":     "line 2: ordered: want true or false",
		"groups:\n- {name: g, brokers: a}":       "line 2: brokers: want a list",
		"groups:\n  name: g":                     "line 2: groups: want a list",
		"groups:\n\t- name: g":                   "line 2 has a tab",
		"groups:\n- name:\u00a0g":                "line 2 has a no-break space",
		"groups:\n- name：g":                      "line 2 has a full-width colon",
	} {
		s.input = text
		s.expect(ExitUsage, "apply -", want)
	}
}

// bare runs a command without adding flags, and returns all that it prints.
func bare(t *testing.T, code int, line, pattern string) string {
	t.Helper()
	var out strings.Builder
	term := Terminal{In: strings.NewReader("sé\\c ret#\n"), Out: &out, Err: &out}
	require.Equal(t, code, execute(t.Context(), strings.Fields("admin "+line), term), "%s\n%s", line, &out)
	require.Regexp(t, pattern, out.String(), line)
	return out.String()
}

func isolate(t *testing.T) (home string) {
	home = t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	for _, name := range []string{"NAMESRV_ADDR", clientflags.ContextEnv, clientflags.ProfileEnv} {
		t.Setenv(name, "")
	}
	return home
}

func TestContexts(t *testing.T) {
	home := isolate(t)
	dev := skylarktest.Start(t).NamesrvAddr()
	prod := skylarktest.Start(t, skylarktest.WithCredentials("root", "sé\\c ret#")).NamesrvAddr()
	bare(t, ExitOK, "context add dev -n "+dev, "dev +false")
	bare(t, ExitOK, "context set prod --access-key root --secret-key - -n 127.0.0.1:1", "prod +false .* root")
	require.NotContains(t, bare(t, ExitOK, "context set prod -o json -n "+prod, prod), "ret#")
	info, err := os.Stat(home + "/skylark/contexts/prod.conf")
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
	bare(t, ExitOK, "context use prod", "prod +true")
	bare(t, ExitOK, "topic create live --timeout 1m", "^context: prod")
	bare(t, ExitFailed, "handover -b broker-a", "^context: prod")
	bare(t, ExitOK, "context set dev -c north", "north")
	require.NotContains(t, bare(t, ExitOK, "context set dev --cluster=", "dev"), "north")
	bare(t, ExitNotFound, "topic get live --context dev", "live")
	bare(t, ExitDenied, "topic get live -n "+prod, "") // the current context's password goes to no other address
	t.Setenv("NAMESRV_ADDR", dev)
	bare(t, ExitNotFound, "topic get live", "live")
	bare(t, ExitOK, "context list", "warning: .NAMESRV_ADDR")
	t.Setenv(clientflags.ContextEnv, "prod")
	bare(t, ExitOK, "topic get live", "live")

	bare(t, ExitUsage, "topic list --context prd", `"prd" does not exist.*prod`)
	bare(t, ExitNotFound, "context use ../prod", "does not exist")
	bare(t, ExitUsage, "context set ../x -n "+dev, "letters")
	bare(t, ExitUsage, "context set x", "needs -n")
	bare(t, ExitUsage, "context set x --tls-ca nowhere -n "+dev, "nowhere")
	require.NotContains(t, bare(t, ExitOK, "context delete prod", "dev +false"), "prod")
	bare(t, ExitOK, "context set prod -n "+dev, "prod +false")
}

func TestWrongPortsAndTLSAreNamed(t *testing.T) {
	isolate(t)
	plain := skylarktest.Start(t, skylarktest.WithProperty("tls.server.mode", "disabled"))
	bare(t, ExitUsage, "topic list -n "+plain.BrokerAddr(), "is no name server; -n takes")
	bare(t, ExitUsage, "handover -b b -n "+plain.BrokerAddr(), "is no name server; -n takes")
	bare(t, ExitUsage, "config list -b "+plain.NamesrvAddr(), "is a name server; give it with -n")
	bare(t, ExitFailed, "config list --tls -b "+plain.BrokerAddr(), "tls.server.mode=disabled")
	secure := skylarktest.Start(t, skylarktest.WithTLS())
	for _, line := range []string{"topic list -n " + secure.NamesrvAddr(), "config list -b " + secure.BrokerAddr(),
		"handover -b b -n " + secure.NamesrvAddr()} {
		bare(t, ExitFailed, line, "tls.server.mode=enforcing .* --tls")
		bare(t, ExitFailed, line+" --tls", "with --tls-ca")
	}
}

func TestHandoverAsksTheDefaultNameServer(t *testing.T) {
	isolate(t)
	r := &runner{term: Terminal{Out: io.Discard, Err: io.Discard}}
	r.dialer = client.DialerFunc(func(_ context.Context, _, addr string) (net.Conn, error) {
		return nil, errors.New("dialled " + addr)
	})
	var out strings.Builder
	cmdline.Main(t.Context(), cmdline.Root(newAdmin(r)), strings.Fields("admin handover -b b"), &out, &out)
	require.Contains(t, out.String(), "dialled "+DefaultNameServer)
}

func TestSecretFromAFileIsDecoded(t *testing.T) {
	for _, file := range []string{"pw\n", "\ufeffpw\r\n", "\xff\xfep\x00w\x00\r\x00\n\x00", "\xfe\xff\x00p\x00w"} {
		r, secret := runner{term: Terminal{In: strings.NewReader(file)}}, "-"
		require.NoError(t, r.readIfDash(&secret))
		require.Equal(t, "pw", secret)
	}
}
