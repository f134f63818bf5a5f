package promises

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor/gnet"
	"skylark/test/internal/rig"
)

var record = flag.String("record", "", "write the testdata of this `release`; for the script record")

const firstRelease, secondRelease = "843649d", "e9cae72"

// releases lists the commits to test against. While one records, it is the only one.
func releases(t *testing.T) (commits []string) {
	if *record != "" {
		return []string{*record}
	}
	dirs, err := os.ReadDir("testdata")
	require.NoError(t, err)
	for _, dir := range dirs {
		commits = append(commits, dir.Name())
	}
	require.Subset(t, commits, []string{firstRelease, secondRelease, "0baa829"})
	return commits
}

// laterReleases is releases without the first.
func laterReleases(t *testing.T) []string {
	return slices.DeleteFunc(releases(t), func(r string) bool { return r == firstRelease })
}

// releasesSinceThird is releases without the first two.
func releasesSinceThird(t *testing.T) []string {
	return slices.DeleteFunc(laterReleases(t), func(r string) bool { return r == secondRelease })
}

var binaryDir string

func TestMain(m *testing.M) {
	err := flag.Set("test.parallel", "6") // most of the time goes into waiting for elections
	if err != nil {
		panic(err)
	}
	if binaryDir, err = os.MkdirTemp("", "promises"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(binaryDir)
	m.Run()
}

var buildOnce = sync.OnceValue(func() error { return rig.Build(filepath.Join(binaryDir, "skylark")) })

func buildBinary(t *testing.T) string {
	require.NoError(t, buildOnce())
	return filepath.Join(binaryDir, "skylark")
}

// released returns the lines that a release wrote to a file. With -record it writes current there first.
func released(t *testing.T, release, name string, current []string) []string {
	file := filepath.Join("testdata", release, name)
	if *record != "" {
		slices.Sort(current)
		require.NoError(t, os.WriteFile(file, []byte(strings.Join(slices.Compact(current), "\n")+"\n"), 0o644))
	}
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

func requireKept(t *testing.T, releases []string, name string, current []string) {
	for _, release := range releases {
		missing := slices.DeleteFunc(released(t, release, name, current),
			func(s string) bool { return slices.Contains(current, s) })
		require.Empty(t, missing, "%s has these", release)
	}
}

// The three styles of help: package flag, cobra and mqadmin. Each pattern finds the names and the value.
var flagStyles = []*regexp.Regexp{
	regexp.MustCompile(`(?m)^  (-[\w.-]+)( \w|\t|$)`),
	regexp.MustCompile(`(?m)^  (-\w, --[\w.-]+|    --[\w.-]+)( \S)?`),
	regexp.MustCompile(`(?m)^ (-\w+,--\w+)( <)?`),
}

func flagsInHelp(command, help string) (lines []string) {
	for _, style := range flagStyles {
		for _, m := range style.FindAllStringSubmatch(help, -1) {
			value := ""
			if strings.TrimSpace(m[2]) != "" {
				value = " VALUE"
			}
			for name := range strings.SplitSeq(m[1], ",") {
				lines = append(lines, command+" "+strings.TrimSpace(name)+value)
			}
		}
	}
	return lines
}

// runHere runs a command line in this process and returns all that it prints. It is nil in the first three releases.
var runHere func(t *testing.T, argv []string) (string, error)

// askHelp starts the binary. The short form, which would spend most of its time on that, runs the same code in this process.
// So a test that calls askHelp must not be parallel.
func askHelp(t *testing.T, command string, more ...string) (string, error) {
	argv := slices.Concat([]string{"skylark"}, strings.Fields(command), []string{"-h"}, more)
	if strings.HasPrefix(command, "mq") && !strings.HasPrefix(command, "mqadmin") {
		argv = argv[1:] // as if started through a link of that name
	}
	if testing.Short() && runHere != nil {
		return runHere(t, argv)
	}
	cmd := exec.Command(buildBinary(t))
	cmd.Args = argv
	help, err := cmd.CombinedOutput()
	return string(help), err
}

// addUnlisted adds the released spellings that the help omits but the binary takes. Each is tried as the last word behind
// -h, where a switch passes and another flag lacks its value.
func addUnlisted(t *testing.T, releases []string, file string, lines []string) []string {
	strict := map[string]bool{}
	for _, release := range releases {
		for _, line := range released(t, release, file, slices.Clone(lines)) {
			command, name, isFlag := strings.Cut(strings.TrimSuffix(line, " VALUE"), " -")
			if !isFlag || slices.Contains(lines, line) {
				continue
			}
			if !strict[command] {
				_, err := askHelp(t, command, "-no-such-flag")
				require.Error(t, err, "%s is not in the help, and cannot be tried", line)
				strict[command] = true
			}
			if out, err := askHelp(t, command, "-"+name); err == nil {
				lines = append(lines, command+" -"+name)
			} else if strings.Contains(out, "flag needs an argument") {
				lines = append(lines, command+" -"+name+" VALUE")
			}
		}
	}
	return lines
}

func TestFlags(t *testing.T) {
	binary := buildBinary(t)
	var flags []string
	for _, command := range []string{"standalone", "namesrv", "broker", "controller", "admin handover", "bench produce",
		"bench consume", "bench e2e", "bench pop", "bench idle", "bench suite", "bench catchup",
		"mqbroker", "mqnamesrv", "mqcontroller"} {
		help, err := askHelp(t, command)
		require.NoError(t, err, "%s: %s", command, help)
		listed := flagsInHelp(command, help)
		require.NotEmpty(t, listed, command)
		flags = append(flags, listed...)
	}
	requireKept(t, releases(t), "flags.txt", addUnlisted(t, releases(t), "flags.txt", flags))
	require.NoError(t, exec.Command(binary, "version").Run())
}

func TestKeys(t *testing.T) {
	t.Setenv("HOME", "/home/rocketmq")
	for _, release := range releases(t) {
		checkKeys(t, release, "broker", config.NewBrokerSet())
		checkKeys(t, release, "namesrv", config.NewNamesrvSet())
		checkKeys(t, release, "controller", config.NewControllerSet())
	}
}

// checkKeys loads every key of a release with the value that it had there by default.
func checkKeys(t *testing.T, release, server string, set *config.Set) {
	// These defaults depend on the host or on each other.
	pinned := map[string]string{"brokerName": "broker-a", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1",
		"listenPort": "10911", "haListenPort": "10912", "proxyName": "proxy", "localServeAddr": "127.0.0.1"}
	var printed strings.Builder
	require.NoError(t, set.Print(&printed, false))
	var lines []string
	seen := map[string]bool{} // a key that two structs share is printed twice
	for line := range strings.SplitSeq(printed.String(), "\n") {
		if key, value, ok := strings.Cut(line, "="); ok && !seen[key] {
			seen[key] = true
			lines = append(lines, key+"="+cmp.Or(pinned[key], value))
		}
	}
	lines = released(t, release, server+".properties", lines)
	load(t, set, strings.Join(lines, "\n"))
	for _, line := range lines {
		key, want, _ := strings.Cut(line, "=")
		got, ok := set.Lookup(key)
		if want == "" { // a key without a value is only printed
			require.Contains(t, "\n"+printed.String(), "\n"+key+"=", "%s of %s", server, release)
		} else if key != "configStorePath" && key != "brokerConfigPath" { // those name the loaded file
			require.True(t, ok, "%s of %s: %s", server, release, key)
			require.Equal(t, want, got, "%s of %s: %s", server, release, key)
		}
	}
}

func load(t *testing.T, set *config.Set, text string) *config.Set {
	f, err := config.Parse(text, filepath.Join(t.TempDir(), "test.conf"))
	require.NoError(t, err)
	_, err = set.Load(f)
	require.NoError(t, err)
	return set
}

func TestRequestCodes(t *testing.T) {
	log, fs, l := slog.New(slog.DiscardHandler), vfs.NewMem(), newLayout(t)
	b, err := broker.New(broker.Options{Config: load(t, config.NewBrokerSet(), l.brokerConfig()), FS: fs, Log: log,
		NewEngine: gnet.New})
	require.NoError(t, err)
	defer b.Close(t.Context())
	n, err := namesrv.New(namesrv.Options{Config: load(t, config.NewNamesrvSet(), l.namesrvConfig()), FS: fs, Log: log})
	require.NoError(t, err)
	defer n.Close(t.Context())
	c, err := controller.New(controller.Options{Config: load(t, config.NewControllerSet(), l.controllerConfig(0)), FS: fs,
		Log: log})
	require.NoError(t, err)
	defer c.Close(t.Context())
	var routes []string
	for server, codes := range map[string][]int{"broker": b.RequestCodes(), "namesrv": n.RequestCodes(),
		"controller": c.RequestCodes()} {
		for _, code := range codes {
			routes = append(routes, fmt.Sprint(server, " ", code))
		}
	}
	requireKept(t, releases(t), "routes.txt", routes)
}
