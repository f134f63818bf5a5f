//go:build interop

package interop

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// grpcClient has the scenarios of the Java client for the gRPC protocol.
var grpcClient = client{name: "java-grpc", version: javaoracle.VersionSDK, mainClass: "interop.GrpcMain",
	sources: []string{"harness", "grpc"}, artifact: javaoracle.SDK}

const liteProperties = "enableLmq=true\nenableMultiDispatch=true\n"

// TestJavaProxy runs the Java client of the gRPC protocol through Apache's own proxy, which speaks POP to the broker.
func TestJavaProxy(t *testing.T) {
	if *flagClients != "" {
		t.Skip("it needs no -clients")
	}
	t.Parallel()
	w := newWork(t)
	program := w.build(t, grpcClient)
	sys := startSystem(t, w)
	prefix := "G" + w.runID
	prepareProxy(t, sys, prefix)
	proxy := sys.Start(rig.Server{Role: "proxy", Kind: javaoracle.Version55,
		Settings: rig.Settings{"rocketMQClusterName": sys.cluster}})
	runClient(t, w, sys, grpcClient, program, cmp.Or(*flagOnly, "(?!denied|lite).*"), "ENDPOINT="+proxy.Addr(),
		"PREFIX="+prefix, "LANES=16").report(t, grpcClient.name, tally{})
	requireDead(t, sys, prefix)
	require.NoError(t, sys.stop())
}

// prepareProxy makes the topics and groups of the scenarios: the proxy wants types of messages, and no groups come by
// themselves.
func prepareProxy(t *testing.T, sys *system, prefix string) {
	types := map[string]string{"fifo": "FIFO", "delay": "DELAY", "transaction": "TRANSACTION", "lite": "LITE",
		"priority": "PRIORITY"}
	for _, name := range []string{"simple", "late", "change", "filter", "push", "dead", "fifo", "delay",
		"transaction", "lite", "priority", "denied", "forbidden", "purge"} {
		topic := &body.TopicConfig{}
		topic.SetDefaults()
		topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = prefix+"_"+name, 4, 4
		if typ := types[name]; typ != "" {
			topic.Attributes = map[string]string{"message.type": typ}
		}
		require.NoError(t, sys.Client.CreateTopic(t.Context(), sys.broker, topic), name)
		group := body.NewSubscriptionGroupConfig(prefix + "_g_" + name)
		group.ConsumeMessageOrderly = name == "fifo" || name == "lite" // otherwise a push consumer works in parallel
		if name == "lite" {
			group.Attributes = map[string]string{"+lite.bind.topic": topic.TopicName, "+lite.sub.model": "Exclusive"}
		}
		if name == "dead" {
			group.RetryMaxTimes = 1
		}
		require.NoError(t, sys.Client.CreateGroup(t.Context(), sys.broker, group), name)
	}
}

// requireDead checks that the message that a group gave up is among its dead letters, once.
func requireDead(t *testing.T, sys *system, prefix string) {
	if *flagOnly != "" {
		return
	}
	group := prefix + "_g_dead"
	end, err := sys.Client.MaxOffset(t.Context(), sys.broker, codec.DLQTopic(group), 0)
	require.NoError(t, err)
	require.EqualValues(t, 1, end, "dead letters of %s", group)
}
