//go:build interop

package interop

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	remoting "skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/test/internal/rig"
)

// TestBacklogAtOneOfTwoBrokers runs the SDKs' simple consumers through a proxy in cluster mode. They name the brokers in
// turn, and yet none of their receives may come back empty.
func TestBacklogAtOneOfTwoBrokers(t *testing.T) {
	const backlog = 8 // the SDKs' scenarios know it too
	g := startGRPC(t, nil, nil, remoting.Options{})
	second := g.sys.Start(rig.Server{Role: "broker",
		Settings: rig.Merge(rig.Parse(brokerProperties), rig.Settings{"brokerName": "second"})})
	javaProgram, goProgram := g.build(t, grpcClient), g.buildGoSDK(t)
	for _, prefix := range []string{"go", "java"} {
		topic, group := &body.TopicConfig{}, body.NewSubscriptionGroupConfig(prefix+"_g_backlog")
		topic.SetDefaults()
		topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = prefix+"_backlog", 1, 1
		for _, addr := range []string{g.sys.broker, second.Addr()} {
			require.NoError(t, g.sys.Client.CreateTopic(t.Context(), addr, topic))
			require.NoError(t, g.sys.Client.CreateGroup(t.Context(), addr, group))
		}
		g.sys.AwaitAdmin("topic get "+topic.TopicName, "(?s)broker-.*second|second.*broker-")
		for i := range backlog {
			id := fmt.Appendf(nil, "%s\x01%032X\x02", codec.PropUniqKey, i)
			_, err := g.sys.Client.Send(t.Context(), second.Addr(), &codec.SendMessageHeader{ProducerGroup: []byte("p"),
				Topic: []byte(topic.TopicName), Properties: codec.Field{Value: id}}, fmt.Append(nil, i))
			require.NoError(t, err)
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		t.Run("go", func(t *testing.T) {
			g.executeWith(t, g.env("cluster", "PREFIX=go", "TWO_BROKERS=true"), g.tmp, goProgram, "-test.run=TestBacklog$")
		})
	})
	t.Run("java", func(t *testing.T) {
		runClient(t, g.work, g.sys, grpcClient, javaProgram, "backlog", g.env("cluster", "PREFIX=java", "TWO_BROKERS=true")...).
			report(t, grpcClient.name, tally{})
	})
	running.Wait()
	require.NoError(t, g.proxy.Stop())
	require.NoError(t, g.sys.stop())
}
