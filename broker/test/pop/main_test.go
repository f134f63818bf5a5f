// This suite tests POP and gRPC consumers, order and lite topics, on whole brokers.
package pop_test

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
