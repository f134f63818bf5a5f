package messaging_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestFilterOnBody(t *testing.T) {
	const condition, wanted = "JSON_VALUE(BODY, '$.n') > 5", `{"n":7}`
	b := StartBroker(t, "enablePropertyFilter=true\nenableCalcFilterBitMap=true\nenableConsumeQueueExt=true\n")
	b.MustSend("T", 0, "", "not JSON")
	b.WaitQueue("T", 0, 1)
	b.Beat("c1", Consumer(t, "g", 1, "T "+condition))
	parked := b.Begin(PullWith("g", "T", 0, 1, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SubVersion, h.SuspendTimeoutMillis = codec.PullFlagSuspend, 1, time.Hour.Milliseconds()
	}))
	b.Eventually(func() bool { return b.Parked() == 1 })
	b.MustSend("T", 0, "", wanted)
	require.Equal(t, []string{wanted}, Bodies(t, Await(t, parked)))

	b.MustSend("T", 0, "", `{"n":3}`)
	b.WaitQueue("T", 0, 3)
	require.Equal(t, []string{wanted}, b.AllOfGroup("g", "T", 1))
	require.Equal(t, []string{wanted}, Bodies(t, b.PullSQL(condition)))
	pop := PopRequest("T", 0, 10, time.Minute, 0, nil)
	pop.Set("expType", "SQL92")
	pop.Set("exp", condition)
	got, _ := PopAnswer(t, b.Do(pop))
	require.Equal(t, []string{wanted}, PopTexts(got))
}
