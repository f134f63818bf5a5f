//go:build interop

package archives

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/test/internal/rig"
)

// Java takes a limited log with its settings and lets it grow. Skylark then limits and counts it again.
func TestLimitedLogGoesToJavaAndBack(t *testing.T) {
	rig.QuickJVMs()
	n := newNode(t, map[string]string{"commitLogMaxBytes": "2097152", "deleteAtAnyHour": "true", "timerWheelEnable": "false",
		"mappedFileSizeConsumeQueue": "600000", "maxHashSlotNum": "100000", "maxIndexNum": "400000"})
	awaitLimit := func() {
		await(t, func() bool {
			req := codec.NewRequest(codec.ReqGetTopicUsage)
			req.Set("topic", "T")
			answer, err := n.Client.Do(t.Context(), n.addr, req)
			require.NoError(t, err)
			var u insight.Usage
			require.NoError(t, json.Unmarshal(answer.Body, &u))
			length := n.number("commitLogMaxOffset") - n.number("commitLogMinOffset")
			blank := length - u.Topics["T"].LogBytes
			return length <= 2*logFileBytes && blank >= 0 && blank < 2048
		})
	}
	n.start()
	n.createTopic("T", nil)
	n.fill("T", 0, 3000, 1)
	awaitLimit()
	require.NoError(t, n.process.Stop())

	java := n.startJava()
	kept := n.offsets("T")
	require.Greater(t, len(kept), 900)
	require.Equal(t, sequence(kept[0], 3000), kept)
	n.fill("T", 3000, 4000, 1)
	require.NoError(t, java.Stop())

	n.start()
	awaitLimit()
	require.Subset(t, n.offsets("T"), sequence(3000, 4000))
}
