// Package testconf loads the settings of servers that run inside a test.
package testconf

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

// Load reads text into set as the file test.conf, and returns set. It ignores warnings.
func Load(t testing.TB, set *config.Set, text string) *config.Set {
	t.Helper()
	file, err := config.Parse(text, "test.conf")
	require.NoError(t, err)
	_, err = set.Load(file)
	require.NoError(t, err)
	return set
}
