package console

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"io/fs"
	"log/slog"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/skylarktest"
)

// visitor makes requests from one address, without a socket.
type visitor struct {
	t       *testing.T
	console *Console
	peer    string
}

const remotePeer = "192.0.2.1:1"

func visit(t *testing.T, o Options, options ...skylarktest.Option) *visitor {
	sys := skylarktest.Start(t, options...)
	o.NameServers = func() []string { return []string{sys.NamesrvAddr()} }
	o.Log, o.Timeout = slog.New(slog.DiscardHandler), time.Minute
	v := &visitor{t, New(o), "127.0.0.1:1"}
	t.Cleanup(func() { require.NoError(t, v.console.Close()) })
	return v
}

// expect takes a path for a GET, or a path and a body for a POST, and headers as "Name: value".
func (v *visitor) expect(status int, request string, headers ...string) *httptest.ResponseRecorder {
	v.t.Helper()
	path, content, post := strings.Cut(request, " ")
	if !strings.HasPrefix(path, "/") {
		path = apiPrefix + path
	}
	r := httptest.NewRequest(map[bool]string{false: "GET", true: "POST"}[post], path, strings.NewReader(content))
	for _, header := range append([]string{"Host: localhost:8082", "Content-Type: application/json"}, headers...) {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	r.RemoteAddr, r.Host = v.peer, r.Header.Get("Host")
	w := httptest.NewRecorder()
	v.console.ServeHTTP(w, r)
	require.Equal(v.t, status, w.Code, "%s %v: %s", request, headers, w.Body)
	return w
}

func basic(user string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user))
}

func TestAPI(t *testing.T) {
	v := visit(t, Options{})
	v.expect(200, `topic/create?dryRun=true {"topic":"T"}`)
	v.expect(400, `topic/create?dryrun=true {"topic":"T"}`)
	v.expect(400, `topic/create?dryRun=true; {"topic":"T"}`)
	v.expect(400, `topic/create {"topic":"T","queus":1}`)
	v.expect(405, "topic/create?topic=T")
	v.expect(404, "topic/get?topic=T")
	v.expect(200, `topic/create {"topic":"T"}`)
	v.expect(428, `topic/delete {"topic":"T"}`)
	require.Contains(t, v.expect(200, "topic/list?limit=1").Body.String(), `"name":"T"`)
	v.expect(200, `topic/delete?confirm=true {"topic":"T"}`)
	v.expect(400, "topic/get")
	v.expect(404, "topic/list?broker=127.0.0.1:1") // only registered brokers are dialled
	require.Contains(t, v.expect(404, "topics/list").Body.String(), "did you mean /api/v1/topic/list")
	require.Contains(t, v.expect(200, "").Body.String(), "/api/v1/group/diagnose")
}

func TestStalledClientLeavesRoomForOthers(t *testing.T) {
	v := visit(t, Options{})
	var stalled sync.WaitGroup
	t.Cleanup(stalled.Wait)
	for range maxRunningEach {
		body, upload := io.Pipe()
		defer upload.Close()
		r := httptest.NewRequest("POST", "http://localhost"+apiPrefix+"apply", body)
		r.RemoteAddr, r.ContentLength = v.peer, 100
		r.Header.Set("Content-Type", "application/json")
		stalled.Go(func() { v.console.ServeHTTP(httptest.NewRecorder(), r) })
		_, err := upload.Write([]byte("{")) // returns once the request is being served
		require.NoError(t, err)
	}
	require.Contains(t, v.expect(503, "topic/list").Body.String(), "16 of your requests")
	v.peer = "127.0.0.2:1"
	v.expect(200, "topic/list")
}

func TestOtherSitesAndHostsAreKeptOut(t *testing.T) {
	v := visit(t, Options{Hosts: []string{"mq.example"}})
	require.Contains(t, v.expect(200, "/").Header().Get("Content-Security-Policy"), "default-src 'none'")
	for _, header := range []string{"Host: evil.example", "Host: localhost.evil.example", "Origin: http://localhost:9",
		"Origin: null", "Sec-Fetch-Site: cross-site", "X-Forwarded-For: 192.0.2.1"} {
		v.expect(403, "topic/list", header)
	}
	for _, header := range []string{"Host: MQ.example", "Host: [::1]:8082", "Origin: http://localhost:8082"} {
		v.expect(200, "topic/list", header)
	}
	v.expect(415, `topic/create {"topic":"T"}`, "Content-Type: text/plain")
	v.expect(401, `login {"user":"any","password":"any"}`)

	v.peer = remotePeer
	v.expect(403, "/")
	v.expect(403, "topic/list", basic("any:any"))
	v.console.o.AllowRemote = true
	v.expect(200, "topic/list")
}

func TestLoginAndRightsComeFromTheBrokers(t *testing.T) {
	v := visit(t, Options{}, skylarktest.WithCredentials("root", "secret"))
	v.expect(401, "topic/list")
	v.peer = remotePeer
	root := basic("root:secret")
	v.expect(200, `user/create {"user":"ann","password":"sesame"}`, root)
	v.expect(200, `policy/set {"user":"ann","resource":"Topic:*","actions":["List"]}`, root)
	require.NotContains(t, v.expect(200, "audit/list", root).Body.String(), "signature failed")
	v.expect(401, `login {"user":"ann","password":"wrong"}`)
	v.expect(401, `login {"user":"x has no permission to x","password":"x"}`)

	given := v.expect(200, `login {"user":"ann","password":"sesame"}`).Header().Get("Set-Cookie")
	require.Contains(t, given, "HttpOnly; SameSite=Strict")
	ann := "Cookie: " + strings.Split(given, ";")[0]
	v.expect(200, "topic/list", ann)
	v.expect(403, `topic/create {"topic":"T"}`, ann)
	v.expect(403, "cluster/list", ann)
	v.expect(200, `user/update {"user":"ann","disabled":true}`, root)
	v.expect(403, "topic/list", ann)
	v.expect(200, "logout {}", ann)
	v.expect(401, "topic/list", ann)

	v.console.attempts.until = time.Now().Add(time.Hour)
	clear(v.console.attempts.counts)
	for range maxFailures {
		v.expect(401, "topic/list", basic("root:guess"))
	}
	v.expect(429, "topic/list", root)
}

// A broker that trusts the console's address accepts any password, which must not become a login.
func TestTrustedAddressIsNoLogin(t *testing.T) {
	home := t.TempDir()
	require.NoError(t, os.CopyFS(home, fstest.MapFS{"conf/plain_acl.yml": {Data: []byte("accounts:\n" +
		"- {accessKey: trusted, secretKey: 12345678, whiteRemoteAddress: 127.0.0.1}\n" +
		"- {accessKey: regular, secretKey: 12345678, admin: true}\n")}}))
	v := visit(t, Options{}, skylarktest.WithProperty("aclEnable", "true"), skylarktest.WithProperty("rocketmqHome", home))
	v.peer = remotePeer
	v.expect(401, "topic/list", basic("trusted:guess"))
	v.expect(200, "topic/list", basic("regular:12345678"))
}

func TestEveryTextHasATranslation(t *testing.T) {
	chinese, err := embedded.ReadFile("web/zh.js")
	require.NoError(t, err)
	require.NoError(t, fs.WalkDir(embedded, "web", func(name string, _ fs.DirEntry, err error) error {
		script, _ := embedded.ReadFile(name) // nothing for a directory
		for _, m := range regexp.MustCompile(`\bt\(('[^']*')`).FindAllSubmatch(script, -1) {
			require.True(t, bytes.Contains(chinese, []byte(string(m[1])+": ")), "%s: %s", name, m[1])
		}
		return err
	}))
}

func TestRightsAndLimitsComeBeforeTheWork(t *testing.T) {
	v, root := visit(t, Options{}, skylarktest.WithCredentials("root", "secret")), basic("root:secret")
	v.expect(200, `user/create {"user":"ann","password":"sesame"}`, root)
	apply := ` {"manifest":"topics: [` + strings.Repeat("1,", 1<<20) + `]"}`
	v.expect(403, "apply"+apply, basic("ann:sesame"))
	require.NotContains(t, v.expect(404, "apply?cluster=other"+apply, basic("ann:sesame")).Body.String(), "line 1")
	f := func(status int, request, want string) {
		t.Helper()
		require.Contains(t, v.expect(status, request, root).Body.String(), want)
	}
	f(400, "apply"+apply, "line 1: want keys")
	f(413, `topic/create {"brokers":[`+strings.Repeat(`"",`, 10*maxBodyValues), "10000 values")
	f(413, `topic/create {"brokers":`+strings.Repeat("[", 10*maxBodyValues), "10000 values")
	f(413, "apply "+strings.Repeat(" ", 10*maxBodyBytes), "16777216 bytes")
	f(413, "apply "+strings.Repeat(" ", maxBodyBytes+1), "16777216 bytes")
	f(413, "login "+strings.Repeat(" ", 10*maxLoginBytes), "4096 bytes")
}

// A body that passes has no more than maxBodyValues values.
func FuzzReadBody(f *testing.F) {
	f.Add(`"a\\"`)
	f.Add(`"\","`)
	f.Fuzz(func(t *testing.T, first string) {
		text := "[" + first + strings.Repeat(",0", maxBodyValues) + "]"
		data, err := readBody(httptest.NewRequest("POST", "/", strings.NewReader(text)), maxBodyBytes)
		require.False(t, err == nil && json.Valid(data))
	})
}
