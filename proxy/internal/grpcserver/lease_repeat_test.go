package grpcserver

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestRepeatedOrderedReceiveReplacesTheLeaseOfItsMillisecond(t *testing.T) {
	leases, r := leaseTable{total: new(atomic.Int64)}, &receiver{client: new(client)}
	var m outgoing
	m.receipt.ReviveQID, m.receipt.Offset = codec.PopOrderReviveQueue, 1
	for m.receipt.StartOffset = range 2 { // the first message has become a dead letter in between
		require.NoError(t, leases.add(new(call), r, []outgoing{m}))
	}
	require.EqualValues(t, 1, leases.total.Load())
}
