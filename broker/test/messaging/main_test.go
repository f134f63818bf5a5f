// This suite tests sends, pulls, filters and the sessions of clients, on whole brokers.
package messaging_test

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
