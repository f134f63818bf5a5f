package refusal

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/group"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/store"
)

func TestCodesOfErrors(t *testing.T) {
	for err, want := range map[error]int{
		nil:              codec.RespSuccess,
		io.EOF:           codec.RespSystemError,
		topic.ErrTooMany: codec.RespInvalidParameter,
		group.ErrTooMany: codec.RespInvalidParameter,
		errors.Join(group.ErrNotExist, group.ErrTooMany): codec.RespSubscriptionGroupNotExist,
	} {
		code, _ := Of(err)
		require.Equal(t, want, code, "%v", err)
	}
	code, remark := Of(fmt.Errorf("not for the client: %w", New(codec.RespNoPermission, "denied")))
	require.Equal(t, codec.RespNoPermission, code)
	require.Equal(t, "denied", remark)
}

func TestFullDiskSendsTheClientToAnotherBroker(t *testing.T) {
	code, remark := Of(Put(&store.PutResult{Status: store.CreateMappedFileFailed, Err: io.EOF}))
	require.Equal(t, codec.RespSystemError, code)
	require.Equal(t, "create mapped file failed, server is busy or broken. (EOF)", remark)
	code, _ = Of(Put(&store.PutResult{Status: store.CreateMappedFileFailed, Err: store.ErrDiskFull}))
	require.Equal(t, codec.RespServiceNotAvailable, code)
}
