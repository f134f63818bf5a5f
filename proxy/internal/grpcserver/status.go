package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/shared/backend"
)

// refusal is an error with a status code of the API.
type refusal struct {
	code v2.Code
	text string
}

// Error returns the text for the client.
func (r *refusal) Error() string { return r.text }

func refuse(code v2.Code, format string, args ...any) error {
	return &refusal{code, fmt.Sprintf(format, args...)}
}

var (
	statusOK    = &v2.Status{Code: v2.Code_OK, Message: "OK"}
	statusMixed = &v2.Status{Code: v2.Code_MULTIPLE_RESULTS, Message: "MULTIPLE_RESULTS"}
	errNoMemory = refuse(v2.Code_TOO_MANY_REQUESTS, "%v", budget.ErrExhausted)
)

// brokerCodes translates the response codes of brokers. Any other is an internal error.
var brokerCodes = map[int]v2.Code{
	codec.RespSystemBusy:                    v2.Code_TOO_MANY_REQUESTS,
	codec.RespLiteSubscriptionQuotaExceeded: v2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
	codec.RespLMQQuotaExceeded:              v2.Code_LITE_TOPIC_QUOTA_EXCEEDED,
	codec.RespPollingFull:                   v2.Code_TOO_MANY_REQUESTS,
	codec.RespRequestCodeNotSupported:       v2.Code_NOT_IMPLEMENTED,
	codec.RespTopicNotExist:                 v2.Code_TOPIC_NOT_FOUND,
	codec.RespSubscriptionGroupNotExist:     v2.Code_CONSUMER_GROUP_NOT_FOUND,
	codec.RespSubscriptionParseFailed:       v2.Code_ILLEGAL_FILTER_EXPRESSION,
	codec.RespFlushDiskTimeout:              v2.Code_MASTER_PERSISTENCE_TIMEOUT,
	codec.RespFlushSlaveTimeout:             v2.Code_SLAVE_PERSISTENCE_TIMEOUT,
	codec.RespSlaveNotAvailable:             v2.Code_HA_NOT_AVAILABLE,
	codec.RespNoPermission:                  v2.Code_FORBIDDEN,
	codec.RespMessageIllegal:                v2.Code_BAD_REQUEST,
	codec.RespInvalidParameter:              v2.Code_BAD_REQUEST,
	codec.RespIllegalOperation:              v2.Code_BAD_REQUEST,
}

func statusOf(err error) *v2.Status {
	if err == nil {
		return statusOK
	}
	code := v2.Code_INTERNAL_SERVER_ERROR
	if r, ok := errors.AsType[*refusal](err); ok {
		code = r.code
	} else if e, ok := errors.AsType[*backend.Error](err); ok {
		code = cmp.Or(brokerCodes[e.Code], code)
		// Brokers keep the code of 5.5 from a cluster proxy, which announces an older version.
		if e.Code == codec.RespSystemError && strings.Contains(e.Error(), "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]") {
			code = v2.Code_LITE_TOPIC_QUOTA_EXCEEDED
		}
	} else if errors.Is(err, context.DeadlineExceeded) {
		code = v2.Code_PROXY_TIMEOUT
	}
	return &v2.Status{Code: code, Message: strings.ToValidUTF8(fmt.Sprintf("%.1000s", err), "\uFFFD")}
}

func appendStatus(dst []byte, field protowire.Number, st *v2.Status) []byte {
	dst, start := beginNested(dst, field)
	return endNested(appendBytes(appendInt(dst, 1, int64(st.Code)), 2, st.Message), start)
}

// combine adds an entry's status to that of its response, which is nil at first.
func combine(overall, entry *v2.Status) *v2.Status {
	if overall != nil && overall.Code != entry.Code {
		return statusMixed
	}
	return cmp.Or(overall, entry)
}

// streamError ends a telemetry stream.
func streamError(err error) error {
	st, code := statusOf(err), codes.Internal
	switch {
	case st.Code == v2.Code_UNAUTHORIZED:
		code = codes.PermissionDenied
	case st.Code == v2.Code_TOO_MANY_REQUESTS:
		code = codes.ResourceExhausted
	case st.Code < v2.Code_INTERNAL_ERROR:
		code = codes.InvalidArgument
	}
	return status.Errorf(code, "%v: %s", st.Code, st.Message)
}
