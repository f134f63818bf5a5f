package remote

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
)

func TestRefusalKeepsItsCause(t *testing.T) {
	f := func(remark, field string, want protocol.Cause) {
		resp := &codec.Command{Code: codec.RespSystemError, Remark: remark}
		if field != "" {
			resp.Set(protocol.CauseField, field)
		}
		_, err := Check(resp, nil)
		require.EqualError(t, err, remark)
		require.Equal(t, want, resperr.CauseOf(err), remark)
	}
	f("in other words", "invalidTransaction", protocol.InvalidTransaction)
	f("The producer group wrong", "", protocol.InvalidTransaction)
	f("the disk is full", "", "")
}
