package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// The retries count as lag until the consumer commits a later message, which a quiet topic may not get for long.
func TestDiagnosisBlamesNoMemberForRetriesThatALitePullConsumerHasGot(t *testing.T) {
	for kind, fail := range leaveRetry {
		t.Run(kind, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				fail(f)
				p, at := f.a.Dial(), codec.QueueOffset(1)
				var got []string
				beatFor(5*time.Minute, f.member(p, "lite", body.Clustering, body.ConsumeActively), func() {
					var more []string
					more, at = p.PullOn(0, at)
					got = append(got, more...)
					p.Commit("g", "T", 0, at)
				})
				require.Equal(f, []string{"m"}, got)
				d, err := ops.NewSession(f.target).DiagnoseGroup(f.Context(),
					&ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Window: "1s"})
				require.NoError(f, err)
				require.Len(f, d.Findings, 1)
				require.Equal(f, ops.UncommittedRetries, d.Findings[0].Cause)
			})
		})
	}
}

// No later message comes in that queue, so no commit can prove that the application has had the first retry.
func TestLitePullConsumerGetsRetriesAfterTheirQueueIsRemoved(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 0, "", "late")
		f.a.MustSend("T", 1, "", "early")
		Elapse(time.Second)
		for id, invisible := range []time.Duration{10 * time.Minute, time.Second} {
			require.Len(f, Bodies(f, f.a.Do(PopRequest("T", id, 1, invisible, 0, nil))), 1)
		}
		p := f.a.Dial()
		read := func(id int, d time.Duration) (got []string) {
			beatFor(d, f.member(p, "lite", body.Clustering, body.ConsumeActively), func() {
				more, _ := p.PullOn(id, 1)
				got = append(got, more...)
			})
			return got
		}
		require.Equal(f, []string{"early"}, read(1, 5*time.Minute))
		f.must("topic update", shrinkToOne)
		require.Equal(f, []string{"early", "late"}, read(0, 10*time.Minute))
	})
}
