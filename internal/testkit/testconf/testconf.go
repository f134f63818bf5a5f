// Package testconf loads the settings of servers that run inside a test. Importing it unsets NAMESRV_ADDR, because a
// developer's shell may name a real cluster, at which no server of a test must register.
package testconf

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

func init() { _ = os.Unsetenv(config.EnvNamesrvAddr) }

// Load reads text into set as the file test.conf, and returns set. It ignores warnings.
func Load(t testing.TB, set *config.Set, text string) *config.Set {
	t.Helper()
	file, err := config.Parse(text, "test.conf")
	require.NoError(t, err)
	_, err = set.Load(file)
	require.NoError(t, err)
	return set
}
