package mqadmin

import (
	"cmp"
	_ "embed"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/internal/cmdline"
	"skylark/skylarktest"
)

// script has a command and a pattern of its output on each line. "?" waits for the pattern, and "!" wants a failure. ID
// is the id of the last message that was sent.
//
//go:embed testdata/script
var script string

func TestCommands(t *testing.T) {
	home, root := t.TempDir(), skylarktest.WithCredentials("root", "12345678")
	sys, other := skylarktest.Start(t, root), skylarktest.Start(t, root)
	require.NoError(t, os.CopyFS(home, fstest.MapFS{"conf/tools.yml": {Data: []byte("accessKey: root\nsecretKey: 12345678\n")},
		"topics.json": {Data: []byte(`[{"topicName": "U"}]`)}}))
	t.Setenv("ROCKETMQ_HOME", home)
	t.Setenv("TMPDIR", home)
	t.Setenv("NAMESRV_ADDR", sys.NamesrvAddr())
	play(t, script, "BROKER", sys.BrokerAddr(), "OTHER", other.BrokerAddr(), "HOME", home)
}

func play(t *testing.T, script string, replacements ...string) {
	t.Helper()
	names, id := strings.NewReplacer(replacements...), ""
	for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
		command, pattern, _ := strings.Cut(names.Replace(regexp.MustCompile(`\bID\b`).ReplaceAllString(line, id)), " | ")
		args := append(strings.Fields(strings.TrimLeft(command, "?!")), "--timeoutMillis=60000")
		check := func(report require.TestingT) {
			var out strings.Builder
			code := execute(t, args, &out)
			require.Regexp(report, "(?m)"+pattern, out.String(), command)
			require.Equal(report, line[0] == '!', code != 0, out.String())
			if words := strings.Fields(out.String()); args[0] == "sendMessage" {
				id = words[len(words)-1]
			}
		}
		if line[0] == '?' {
			require.EventuallyWithT(t, func(c *assert.CollectT) { check(c) }, time.Minute, 5*time.Millisecond)
		} else {
			check(t)
		}
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	for _, c := range commands() {
		var out strings.Builder
		require.Zero(t, execute(t, []string{"help", c.name}, &out))
		require.Contains(t, out.String(), "-n,--namesrvAddr <arg>")
	}
}

// javaCommands are those of the real tool. TestMqadminOptions in test/interop keeps the file true.
//
//go:embed testdata/rocketmq-5.5
var javaCommands string

func TestEveryCommandAndOptionOfJava(t *testing.T) {
	require.Equal(t, 96, strings.Count(javaCommands, "\n"))
	for line := range strings.Lines(javaCommands) {
		words := strings.Fields(line)
		var help strings.Builder
		require.Zero(t, execute(t, []string{"help", words[0]}, &help), words[0])
		for _, spec := range words[1:] {
			m := optionSyntax.FindStringSubmatch(spec)
			short, long, rest := cmp.Or(m[1], m[2]), m[2], " <arg>"
			switch long {
			case "nameserverAddr": // -n is listed with its usual long name
				short = long
			case "printmsg", "printlog", "machineroom": // Java's names contain a space
				long = "(?i:" + long + ")"
			}
			if m[3] == "switch" {
				rest = ""
			}
			if m[4] == "" && words[0] != "dumpCompactionLog" && words[0] != "resetMasterFlushOffset" { // these fail without
				rest += " +(default .*)?$"
			}
			assert.Regexp(t, "(?m)^ -"+short+",--"+long+rest, help.String())
		}
	}
}

func execute(t *testing.T, args []string, out io.Writer) int {
	return cmdline.Main(t.Context(), cmdline.Root(Command()), append([]string{"mqadmin"}, args...), out, out)
}
