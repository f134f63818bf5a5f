package insight

import (
	"errors"

	"skylark/client"
	"skylark/codec"
)

// IsUnsupported reports whether a server does not know a request. Java 5.5 with authorization denies Skylark's own requests
// instead of saying so, even to a super user.
func IsUnsupported(err error) bool {
	resp, ok := errors.AsType[*client.ResponseError](err)
	return ok && (resp.Code == codec.RespRequestCodeNotSupported ||
		resp.Request >= codec.ReqControllerRaft && resp.Remark == "authorization context is empty.")
}
