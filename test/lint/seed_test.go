package lint

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPropertyTestsAreSeeded(t *testing.T) {
	for _, file := range sources(t) {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		if text := string(data); strings.Contains(text, "rapid.Check(") && !strings.Contains(text, "internal/testkit/rapidseed") {
			t.Errorf("%s uses rapid, so it must import internal/testkit/rapidseed", file)
		}
	}
}
