package forward

import (
	"strings"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/rate"
)

// Concerns tells whether a request goes to the master: what clients send, read, acknowledge, lock and commit. What they
// tell of themselves (heartbeats) stays, for they tell it to every broker of their routes, and so do replies, which go to
// a requester that is connected here. Administration is meant for the broker it is sent to.
func Concerns(code int) bool { return protocol.Is(code, protocol.Forwarded) }

// notEnough is in the remark of brokers of Java and Skylark that have too few replicas to take a message.
const notEnough = "in-sync replicas not enough"

// notYet tells that an answer says "I am no master": what brokers of Java and Skylark answer to a request of that code while
// they are slaves, or just not writeable yet, or their replicas have not come back. Nothing was done then.
func notYet(code int, answer *codec.Command) bool {
	if !protocol.Is(code, protocol.Send) || strings.HasPrefix(answer.Remark, rate.Remark) { // a limited producer must slow down
		return false
	}
	return answer.Code == codec.RespSystemBusy || answer.Code == codec.RespServiceNotAvailable ||
		answer.Code == codec.RespSystemError && strings.Contains(answer.Remark, notEnough)
}
