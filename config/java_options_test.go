package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// No text before an option hides it, and no key contains its value.
func FuzzSystemProperties(f *testing.F) {
	f.Add(`-Xmx1g -Da="b c"`)
	f.Add(`"-D '`)
	f.Fuzz(func(t *testing.T, before string) {
		entries := systemProperties(before + " -Dtls.enable=true")
		require.Contains(t, entries, Entry{Key: "tls.enable", Value: "true"})
		for _, e := range entries {
			require.False(t, strings.Contains(e.Key, "="))
		}
	})
}
