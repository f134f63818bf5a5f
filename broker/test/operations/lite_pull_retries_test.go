package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
