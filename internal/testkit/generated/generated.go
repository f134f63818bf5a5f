// Package generated keeps checked-in files equal to what a test derives from the source.
package generated

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var generate = flag.Bool("generate", false, "write generated files instead of comparing them")

// Check fails the test unless the file has the text, and names the command that updates it.
// With -generate it writes the file.
func Check(t *testing.T, file, text, command string) {
	t.Helper()
	if *generate {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	}
	stored, err := os.ReadFile(file)
	require.NoError(t, err)
	if string(stored) != text {
		t.Errorf("%s is out of date; if that is intended, run `%s`.\nto add:\n%sto remove:\n%s", file, command,
			without(text, string(stored)), without(string(stored), text))
	}
}

// without returns the lines of a that b lacks.
func without(a, b string) string {
	others := slices.Collect(strings.Lines(b))
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(a)), func(line string) bool {
		return slices.Contains(others, line)
	}), "")
}
