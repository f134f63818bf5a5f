// This suite tests replicas and changes of role, on whole brokers.
package replication_test

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
