package retries_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

const shared = "%RETRY%a_b_c"

func TestEachRetryHasOneOwner(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		readers := func(born netip.AddrPort, props string) []string {
			rec := codec.Record{BornHost: born, StoreHost: e.Self.StoreHost(), Properties: []byte(props)}
			return slices.DeleteFunc([]string{"a", "a_b", "a_b_c"}, func(g string) bool {
				return !e.Retries.Extend(shared, g, nil).MatchRecord(&rec)
			})
		}
		require.Equal(t, []string{"a_b"}, readers(e.Self.StoreHost(), "ORIGIN_GROUP\x01a_b\x02"))
		require.Equal(t, []string{"a_b_c"}, readers(servicetest.Remote, "RETRY_TOPIC\x01T\x02"))
		require.Equal(t, []string{"a", "a_b"}, readers(e.Self.StoreHost(), ""), "in doubt it is delivered")
		require.NoError(t, e.Offsets.Commit(servicetest.Remote, "a", "b_c", 0, 1))
		require.Equal(t, []string{"a"}, readers(e.Self.StoreHost(), ""))
		require.Nil(t, e.Retries.Extend(shared, "tool", nil))
	})
}

func TestTopicIsSharedOnceAnotherGroupExists(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		require.False(t, e.Retries.Shared(shared, "a"))
		e.Groups.FindAll([]string{"a_b"})
		require.True(t, e.Retries.Shared(shared, "a"))
		require.False(t, e.Retries.Shared(shared, "a_b"))
	})
}
