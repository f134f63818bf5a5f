//go:build interop

package interop

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	remoting "skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// TestRoutineChanges checks that Java's consumers miss no message through deploys and changes of their topics.
func TestRoutineChanges(t *testing.T) {
	if *flagTarget != "skylark" || *flagNamesrv != "" || *flagClients != "" {
		t.Skip("it needs a Skylark of its own, and no -clients")
	}
	for _, version := range []string{"4.9.8", javaoracle.Version55} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			w := newWork(t)
			program := w.build(t, client{name: "changes", version: version, mainClass: "interop.Changes",
				sources: []string{"changes"}})
			sys := startSystem(t, w)
			changes := []string{"push-version", "push-popped", "poll-popped", "poll_broadcast-deploy", "broadcast-offline",
				"broadcast-late-slow", "poll_broadcast-late-slow", "broadcast-grown", "poll_broadcast-grown",
				"poll-replay", "poll-unpolled"}
			kinds := []string{"push", "orderly", "poll", "broadcast", "poll_broadcast"}
			if version == javaoracle.Version55 {
				kinds = append(kinds, "pop")
				// A topic that does not exist can have no mode. Consumers that assign their own queues still pull.
				req := codec.NewRequest(codec.ReqUpdateBrokerConfig)
				req.Body = []byte("defaultMessageRequestMode=POP")
				_, err := sys.Client.Do(t.Context(), sys.broker, req)
				require.NoError(t, err)
			}
			for _, kind := range kinds {
				changes = append(changes, kind+"-visitor", kind+"-late", kind+"-resize", kind+"-again", kind+"-reset")
			}
			leaveRetries(t, sys, "push-popped")
			leaveRetries(t, sys, "poll-popped")
			env := []string{"NAMESRV_ADDR=" + sys.Namesrv, "BROKER_NAME=" + sys.brokerName, "SKYLARK=" + rig.Binary(t),
				"CLIENT_VERSION=" + version}
			w.executeWith(t, env, w.tmp, program[0], append(program[1:], changes...)...)
			// Until its first pull is answered, this consumer may read any topic, so the other drains would refuse.
			w.executeWith(t, env, w.tmp, program[0], append(program[1:], "poll_broadcast-assign")...)
		})
	}
}

// TestRoutineChangesOfGoAndGRPC does the same for Go's remoting client, and for both gRPC SDKs in both proxy modes.
func TestRoutineChangesOfGoAndGRPC(t *testing.T) {
	g := startGRPC(t, nil, nil, remoting.Options{})
	var running sync.WaitGroup
	defer running.Wait()
	admin := []string{"CHANGE_WITH=" + rig.Binary(t), "NAMESRV_ADDR=" + g.sys.Namesrv}
	run := func(c client, program []string, env ...string) {
		running.Go(func() {
			t.Run(c.name, func(t *testing.T) {
				env = append(append(env, admin...), "LANES=32")
				runClient(t, g.work, g.sys, c, program, "change-.*", env...).report(t, c.name, tally{})
			})
		})
	}
	goClient, sdk, goSDK := client{name: "go-remoting"}, g.build(t, grpcClient), g.buildGoSDK(t)
	run(goClient, g.build(t, goClient))
	for mode := range g.endpoints {
		c := grpcClient
		c.name += "-" + mode
		run(c, sdk, g.env(mode, "PREFIX="+mode)...)
		running.Go(func() {
			t.Run("go-grpc-"+mode, func(t *testing.T) {
				env := append(g.env(mode, "PREFIX=go_"+mode), admin...)
				g.executeWith(t, env, g.tmp, goSDK, "-test.run=TestChanges", "-test.parallel=3", "-test.timeout=5m")
			})
		})
	}
}

// leaveRetries has a group pop the messages of the topic of its name, and acknowledge none.
func leaveRetries(t *testing.T, sys *system, name string) {
	for i := range 25 {
		_, err := sys.Client.Send(t.Context(), sys.broker, &codec.SendMessageHeader{ProducerGroup: []byte("p"),
			Topic:        []byte(name),
			DefaultTopic: []byte(codec.AutoCreateTopicKey), DefaultTopicQueueNums: 1,
			Properties: codec.Field{Value: []byte("TAGS\x01A\x02")}}, fmt.Append(nil, "popped", i))
		require.NoError(t, err)
		req := codec.NewRequest(codec.ReqPopMessage)
		codec.EncodeHeader(req, &codec.PopMessageRequestHeader{ConsumerGroup: name, Topic: name, MaxMsgNums: 1,
			InvisibleTime: 20_000, PollTime: 2000})
		_, err = sys.Client.Do(t.Context(), sys.broker, req)
		require.NoError(t, err)
	}
}
