//go:build !release_843649d

package promises

import (
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/test/internal/rig"
)

func TestProxyKeys(t *testing.T) {
	t.Setenv("HOME", "/home/rocketmq")
	for _, release := range laterReleases(t) {
		checkKeys(t, release, "proxy", config.NewProxySet())
	}
}

var (
	cobraCommands   = regexp.MustCompile(`(?s)Available Commands:\n(.*?)\n\n`)
	mqadminCommands = regexp.MustCompile(`(?s)^The commands are listed below[^\n]*\n(.*)`)
	firstWord       = regexp.MustCompile(`(?m)^ {2,3}(\w[\w-]*) `)
)

// describe lists a command, its flags and the same for the commands that its help names.
func describe(t *testing.T, command string) []string {
	help, err := askHelp(t, command)
	require.NoError(t, err, "%s: %s", command, help)
	lines := append(flagsInHelp(command, help), command)
	for _, list := range []*regexp.Regexp{cobraCommands, mqadminCommands} {
		if m := list.FindStringSubmatch(help); m != nil {
			for _, name := range firstWord.FindAllStringSubmatch(m[1], -1) {
				lines = append(lines, describe(t, command+" "+name[1])...)
			}
		}
	}
	return lines
}

// TestCommands covers the commands that TestFlags leaves out because the first release lacks them.
func TestCommands(t *testing.T) {
	var lines []string
	for _, command := range []string{"admin", "admin controller list", "admin controller add",
		"admin controller remove", "admin controller replace", "mqadmin", "proxy", "console", "doctor",
		"secure init", "store verify", "store dump", "store repair", "store rebuild", "store import",
		"migrate check", "migrate export", "bench grpc send", "bench grpc receive", "bench grpc idle",
		"bench grpc empty"} {
		described := describe(t, command)
		require.Greater(t, len(described), 1, "%s has no flags", command)
		lines = append(lines, described...)
	}
	if *record != secondRelease {
		for _, command := range []string{"completion", "version"} {
			lines = append(lines, describe(t, command)...)
		}
	}
	requireKept(t, laterReleases(t), "commands.txt", addUnlisted(t, laterReleases(t), "commands.txt", lines))
}

// TestHTTPRoutes compares the routes of the API with their parameters, and the other paths with their status.
func TestHTTPRoutes(t *testing.T) {
	t.Parallel()
	l := newLayout(t)
	addr := rig.Local(l.controllers[0])
	startProcess(t, "namesrv", l.namesrvConfig(), l.namesrv)
	startProcess(t, "broker", l.brokerConfig()+"enableControllerMode=false\nhttpListenAddr="+addr, l.broker)
	call := func(route string) (status string, body []byte) {
		method, path, _ := strings.Cut(route, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, strings.NewReader("{}"))
		require.NoError(t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		body, err = io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp.Status, body
	}
	require.Eventually(t, func() bool {
		status, _ := call("GET /readyz")
		return status == "200 OK"
	}, waitLimit, pollInterval)

	var lines []string
	routes := []string{"GET /", "GET /healthz", "HEAD /healthz", "GET /readyz", "HEAD /readyz",
		"GET /metrics", "GET /api/v1/session", "POST /api/v1/login", "POST /api/v1/logout"}
	if *record != secondRelease {
		routes = append(routes, "GET /masterz", "HEAD /masterz")
	}
	for _, route := range routes {
		status, _ := call(route)
		require.NotContains(t, status, "404", route)
		lines = append(lines, route+" "+status)
	}
	var api struct {
		Data []struct {
			Method, Path string
			Parameters   map[string]string
		}
	}
	_, listed := call("GET /api/v1/")
	require.NoError(t, json.Unmarshal(listed, &api))
	require.NotEmpty(t, api.Data)
	for _, r := range api.Data {
		lines = append(lines, r.Method+" "+r.Path)
		for name, about := range r.Parameters {
			kind, _, _ := strings.Cut(about, ":")
			lines = append(lines, r.Method+" "+r.Path+" "+name+" "+kind)
		}
	}
	requireKept(t, laterReleases(t), "http.txt", lines)
}
