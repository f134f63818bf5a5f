package tool

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	_ "skylark/bench/suite"
	"skylark/internal/cmdline"
	"skylark/internal/testkit/short"
	"skylark/skylarktest"
	"skylark/tool/internal/cli"
)

func newBench() *cobra.Command {
	bench := cmdline.Bench()
	bench.AddCommand(cmdline.BenchSuite())
	return bench
}

// expect runs a command line, in which a space at the end adds an empty word, and returns its standard output.
func expect(t *testing.T, code int, line string) string {
	t.Helper()
	var out, errs strings.Builder
	got := execute(strings.Split(line, " "), cli.Terminal{Out: &out, Err: &errs}, newBench())
	require.Equal(t, code, got, "%s\n%s", line, &errs)
	return out.String()
}

func TestDoctorOnAClientsHost(t *testing.T) {
	out := expect(t, 0, "skylark doctor -n "+skylarktest.Start(t).NamesrvAddr())
	require.Regexp(t, `^ok +name server .*\n\w+ +broker `, out)
	require.NotContains(t, out, "io_uring")
}

func TestDoctorChecksWhatAStandaloneServerWouldUse(t *testing.T) {
	t.Setenv("NAMESRV_ADDR", "")
	data, other := t.TempDir(), t.TempDir()
	doctor := func(args ...string) string {
		var out strings.Builder // the exit code depends on the host
		execute(append([]string{"skylark", "doctor", "--data", data}, args...), cli.Terminal{Out: &out, Err: &out}, newBench())
		return out.String()
	}
	out := doctor()
	require.Contains(t, out, data+"/store is on")
	require.Contains(t, out, "clients get 127.0.0.1:10911")

	kept, own := filepath.Join(data, "broker.properties"), filepath.Join(other, "own.conf")
	require.NoError(t, os.WriteFile(kept, []byte("listenPort=4711"), 0o600))
	require.NoError(t, os.WriteFile(own, []byte("brokerIP1=127.0.0.2\nstorePathRootDir="+other), 0o600))
	require.Contains(t, doctor(), "clients get 127.0.0.1:4711")
	out = doctor("-c", own)
	require.Contains(t, out, other+" is on")
	require.Contains(t, out, "clients get 127.0.0.2:10911")
}

func TestDoctorSignsOnlyForTheClusterOfItsFile(t *testing.T) {
	addr := skylarktest.Start(t, skylarktest.WithCredentials("root", "hush-root")).NamesrvAddr()
	t.Setenv("NAMESRV_ADDR", addr)
	checksClock := func(namesrv string, args ...string) bool {
		dir := t.TempDir()
		file := filepath.Join(dir, "broker.conf")
		require.NoError(t, os.WriteFile(file, []byte(namesrv+"\nstorePathRootDir="+dir+"\nbrokerIP1=127.0.0.1\n"+
			`innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"hush-root"}`), 0o600))
		var out strings.Builder // the exit code depends on the host
		execute(append([]string{"skylark", "doctor", "-c", file}, args...), cli.Terminal{Out: &out, Err: &out}, newBench())
		require.Contains(t, out.String(), "answers at")
		return !strings.Contains(out.String(), "its clock is not checked")
	}
	require.True(t, checksClock("namesrvAddr="+addr))
	require.False(t, checksClock("namesrvAddr="+addr, "--access-key", "other", "--secret-key", "wrong"))
	require.False(t, checksClock("namesrvAddr=127.0.0.1:1", "-n", addr))
	require.False(t, checksClock("namesrvAddr=127.0.0.1:1", "namesrvAddr="+addr))
	require.False(t, checksClock(""))
}

func TestEveryCommandHasHelpCompletionAndJSON(t *testing.T) {
	short.Skip(t, "it builds the command tree a thousand times")
	var walk func(parent *cobra.Command)
	walk = func(parent *cobra.Command) {
		offered := expect(t, 0, strings.Replace(parent.CommandPath(), "skylark", "skylark __complete", 1)+" ")
		for _, cmd := range parent.Commands() {
			path := strings.TrimPrefix(cmd.CommandPath(), "skylark ")
			require.Contains(t, offered, cmd.Name()+"\t")
			require.Equal(t, expect(t, 0, "skylark "+path+" -h"), expect(t, 0, "skylark help "+path))
			if cmd.HasSubCommands() {
				walk(cmd)
			} else if !cmd.DisableFlagParsing && path != "console" && path != "completion" {
				require.Contains(t, expect(t, 0, "skylark __complete "+path+" --o"), "--output\t")
				require.Contains(t, expect(t, 0, "skylark __complete "+path+" -o "), "json\n")
				expect(t, 0, "skylark "+path+" -o json -h")
				expect(t, 2, "skylark "+path+" -o xml -h")
			}
		}
	}
	walk(newTree(cli.Terminal{}, newBench()))
}

func TestCommandLines(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	for line, want := range map[string]string{
		"skylark help":                                  "Servers:\n  broker",
		"skylark -version":                              "speaks RocketMQ",
		"mqadmin --version":                             "speaks RocketMQ",
		"mqadmin TOPICLIST -h":                          "usage: mqadmin topicList",
		"bin/mqbroker.sh --n a:1 --m":                   "namesrvAddr=a:1\n",
		"skylark admin completion bash":                 "__start_skylark",
		"skylark __complete mqadmin topicRoute --t":     "--topic\n",
		"skylark version -o json":                       `"protocol":"V5_3_3"`,
		"skylark secure -dir d init -o json":            `"profile":"d/admin.profile"`,
		"skylark bench suite -list -o json":             `"name":"send-1k"`,
		"mqproxy -pm local -p -o json":                  `"brokerId":"0"`,
		"mqnamesrv -p -o json productEnvName=a=b":       `"productEnvName":"a=b"`,
		"mqbroker tls.cluster.keyPassword=x -p -o json": `"tls.cluster.keyPassword":"******"`,
	} {
		out := expect(t, 0, line)
		require.Contains(t, out, want, line)
		require.Equal(t, strings.Contains(line, "-o json"), json.Valid([]byte(out)), line)
	}
	for _, line := range []string{"skylark", "skylark brokr", "mqbroker -p -nosuch", "mqbroker -p word", "mqbroker -o json",
		"skylark secure", "skylark completion", "skylark admin controller list -n a:1", "skylark bench produce", "mqadmin x"} {
		require.Empty(t, expect(t, 2, line))
	}
}

func TestTimeZoneCountsOrIsRefused(t *testing.T) {
	for value, code := range map[string]int{"": 0, "Asia/Shanghai": 0, ":UTC": 0, "Asia/Beijing": 2, "/": 2, "/none": 2} {
		t.Setenv("TZ", value)
		expect(t, code, "skylark version")
	}
	for value, want := range map[string]string{"CST-8": "+0800", "IST-5:30": "+0530", "UTC0": "+0000", "GMT+08:00": "+0800",
		"CET-1CEST,M3.5.0,M10.5.0/3": "+0200"} {
		zone, err := zoneOf(value)
		require.NoError(t, err)
		require.Equal(t, want, time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC).In(zone).Format("-0700"))
	}
}
