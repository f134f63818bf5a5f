package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestFilterOnBody(t *testing.T) {
	const condition, wanted = "JSON_VALUE(BODY, '$.n') > 5", `{"n":7}`
	b := startBroker(t, "enablePropertyFilter=true\nenableCalcFilterBitMap=true\nenableConsumeQueueExt=true\n")
	b.mustSend("T", 0, "", "not JSON")
	b.waitQueue("T", 0, 1)
	b.beat("c1", consumer(t, "g", 1, "T "+condition))
	parked := b.begin(pullWith("g", "T", 0, 1, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SubVersion, h.SuspendTimeoutMillis = codec.PullFlagSuspend, 1, time.Hour.Milliseconds()
	}))
	b.eventually(func() bool { return b.Parked() == 1 })
	b.mustSend("T", 0, "", wanted)
	require.Equal(t, []string{wanted}, bodies(t, await(t, parked)))

	b.mustSend("T", 0, "", `{"n":3}`)
	b.waitQueue("T", 0, 3)
	require.Equal(t, []string{wanted}, b.allOfGroup("g", "T", 1))
	require.Equal(t, []string{wanted}, bodies(t, b.pullSQL(condition)))
	pop := popRequest("T", 0, 10, time.Minute, 0, nil)
	pop.Set("expType", "SQL92")
	pop.Set("exp", condition)
	got, _ := popAnswer(t, b.do(pop))
	require.Equal(t, []string{wanted}, popTexts(got))
}
