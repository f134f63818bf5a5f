package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec/body"
)

// A queue goes back to order by queue when its scanned messages are finished. Until then, later ones wait for a blocked key.
func TestDiagnosisBlamesNoSlowConsumerWhileAQueueLeavesOrderByKey(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.SetOrderScope("key")
		f.a.SendKeyed("x:blocked", "x:behind")
		require.Len(f, f.a.PopOrdered("", 1), 1)
		f.a.SetOrderScope("queue")
		f.a.SendKeyed("a:1", "b:2", "c:3")
		beatFor(time.Minute, f.member(f.a.Peer, "one", body.Clustering, body.ConsumePop), func() {
			require.Empty(f, f.a.PopOrdered("", 1))
		})
		require.Equal(f, []string{`blocked-keys: 4 messages wait behind "x" (T/broker-a/0@0)`}, f.findings())
		require.Contains(f, f.diagnosis().Findings[0].Advice, "new messages wait too")
	})
}
