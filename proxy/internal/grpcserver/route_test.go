package grpcserver

import (
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"
)

func TestOnlyPythonWaitsForItsRoute(t *testing.T) {
	for language, want := range map[string]time.Duration{"PYTHON": 50 * time.Millisecond, "JAVA": 0, "GOLANG": 0} {
		runReceive(t, map[string]standIn{"a": {}}, func(r *receiveRig) {
			ctx := metadata.NewIncomingContext(r.t.Context(), metadata.Pairs("x-mq-language", language))
			resp, err := r.queryRoute(&call{ctx: ctx}, &v2.QueryRouteRequest{Topic: &v2.Resource{Name: "T"},
				Endpoints: &v2.Endpoints{Addresses: []*v2.Address{{Host: "proxy"}}}})
			require.NoError(r.t, err)
			require.NotEmpty(r.t, resp.(*v2.QueryRouteResponse).MessageQueues)
			require.Equal(r.t, want, time.Since(r.began), language)
		})
	}
}
