//go:build interop

package interop

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	remoting "skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/testcert"
	"skylark/test/internal/rig"
)

var (
	administrator = remoting.Credentials{AccessKey: "administrator", SecretKey: "administrator-secret"}
	application   = remoting.Credentials{AccessKey: "application", SecretKey: "application-secret"}
)

// TestGRPC runs the README's gRPC example and the SDKs' scenarios on open ports: Go's SDK with TLS, Java's without.
func TestGRPC(t *testing.T) {
	g := startGRPC(t, nil, nil, remoting.Options{})
	g.executeWith(t, g.env("local"), filepath.Join(g.here, "..", "..", "examples", "grpc"), "go", "run", "-trimpath", ".")
	g.runSDKs(t, "(?!denied).*")
}

// TestSecureGRPC runs the SDKs' scenarios with enforced TLS, as a user who has only the rights that they need.
func TestSecureGRPC(t *testing.T) {
	authority := testcert.NewAuthority(t)
	both := authority.Settings(t, "tls.server")
	maps.Copy(both, accessControl())
	both["tls.server.mode"], both["tls.test.mode.enable"] = "enforcing", "false"
	proxy := maps.Clone(both)
	proxy["useTLS"] = "true"
	g := startGRPC(t, both, proxy, remoting.Options{Credentials: administrator, TLS: authority.Issue(t).Client()})
	g.addUser(t, application.AccessKey, "", `
		{"resource":"Topic:go_*","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Topic:java_*","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Group:*","actions":["Sub"],"decision":"Allow"}`+deniedEntries())
	g.user = application
	g.runSDKs(t, ".*")
}

func accessControl() map[string]string {
	return map[string]string{"authenticationEnabled": "true", "authorizationEnabled": "true",
		"innerClientAuthenticationCredentials": fmt.Sprintf(`{"accessKey":%q,"secretKey":%q}`, administrator.AccessKey,
			administrator.SecretKey)}
}

// addUser makes a user with the application's password. Its attributes and policy entries are JSON without brackets.
func (g *grpcSystem) addUser(t *testing.T, name, attributes, entries string) {
	call := func(code int, body string) {
		req := codec.NewRequest(code)
		req.Set("username", name)
		req.Set("subject", "User:"+name)
		req.Body = []byte(body)
		_, err := g.sys.Client.Do(t.Context(), g.sys.broker, req)
		require.NoError(t, err)
	}
	call(codec.ReqAuthCreateUser, fmt.Sprintf(`{"username":%q,"password":%q,"userType":"Normal","attributes":{%s}}`, name,
		application.SecretKey, attributes))
	call(codec.ReqAuthCreateACL, `{"subject":"User:`+name+`","policies":[{"entries":[`+entries+`]}]}`)
}

// deniedEntries forbid the topics to which the scenario "denied" sends.
func deniedEntries() (entries string) {
	for _, prefix := range []string{"go_local", "go_cluster", "java_local", "java_cluster"} {
		entries += `,{"resource":"Topic:` + prefix + `_forbidden","actions":["Pub"],"decision":"Deny"}`
	}
	return entries
}

// grpcSystem is a standalone Skylark with a proxy in cluster mode before it.
type grpcSystem struct {
	*work
	sys       *system
	proxy     *rig.Server
	endpoints map[string]string    // by the proxy's mode
	user      remoting.Credentials // of the SDKs
}

func startGRPC(t *testing.T, broker, proxy map[string]string, admin remoting.Options) *grpcSystem {
	if *flagTarget != "skylark" || *flagNamesrv != "" || *flagClients != "" {
		t.Skip("it needs a Skylark of its own, and no -clients")
	}
	t.Parallel()
	g := &grpcSystem{work: newWork(t)}
	g.admin = admin
	g.settings = liteProperties + string(rig.Properties(broker))
	g.sys = startSystem(t, g.work)
	g.proxy = g.sys.Start(rig.Server{Role: "proxy", Dir: g.logs, Settings: proxy})
	g.endpoints = map[string]string{"local": g.sys.grpc, "cluster": g.proxy.Addr()}
	return g
}

// env is the environment of an SDK's program.
func (g *grpcSystem) env(mode string, more ...string) []string {
	return append(more, "ENDPOINT="+g.endpoints[mode], "ACCESS_KEY="+g.user.AccessKey, "SECRET_KEY="+g.user.SecretKey,
		"rocketmq.client.logRoot="+g.logs)
}

func (w *work) buildGoSDK(t *testing.T) string {
	program := filepath.Join(w.tmp, "go-grpc")
	w.execute(t, filepath.Join(w.here, "go-grpc"), "go", "test", "-c", "-trimpath", "-vet=off", "-ldflags=-s", "-o", program)
	return program
}

func (g *grpcSystem) prepareOrderByKey(t *testing.T, prefix string) {
	topic, group := &body.TopicConfig{}, body.NewSubscriptionGroupConfig(prefix+"_g_keyed")
	topic.SetDefaults()
	topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = prefix+"_keyed", 1, 1
	topic.Attributes = map[string]string{"message.type": "FIFO"}
	group.ConsumeMessageOrderly, group.Attributes = true, map[string]string{"+order.scope": "key"}
	require.NoError(t, g.sys.Client.CreateTopic(t.Context(), g.sys.broker, topic))
	require.NoError(t, g.sys.Client.CreateGroup(t.Context(), g.sys.broker, group))
}

// runSDKs runs both SDKs in both modes at once, since they mostly wait, and stops the system. Java's SDK runs the scenarios
// that match only.
func (g *grpcSystem) runSDKs(t *testing.T, only string) {
	javaProgram, goProgram := g.build(t, grpcClient), g.buildGoSDK(t)
	goArgs := []string{"-test.parallel=8", "-test.timeout=5m", "-test.skip=TestLimited|TestStory|TestChanges"}
	if g.user.AccessKey == "" {
		goArgs[2] += "|TestDenied"
	}
	var running sync.WaitGroup
	for mode := range g.endpoints {
		prepareProxy(t, g.sys, "go_"+mode)
		prepareProxy(t, g.sys, "java_"+mode)
		g.prepareOrderByKey(t, "go_"+mode)
		g.prepareOrderByKey(t, "java_"+mode)
		running.Go(func() {
			t.Run("go-"+mode, func(t *testing.T) { g.executeWith(t, g.env(mode, "PREFIX=go_"+mode), g.tmp, goProgram, goArgs...) })
		})
		running.Go(func() {
			c := grpcClient
			c.name += "-" + mode
			t.Run(c.name, func(t *testing.T) {
				env := g.env(mode, "PREFIX=java_"+mode, "LANES=16", "ORDER_BY_KEY=true")
				runClient(t, g.work, g.sys, c, javaProgram, cmp.Or(*flagOnly, only), env...).report(t, c.name, tally{})
				requireDead(t, g.sys, "java_"+mode)
			})
		})
	}
	running.Wait()
	require.NoError(t, g.proxy.Stop())
	require.NoError(t, g.sys.stop())
}
