package ops

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPhrasesKeepArgumentsApart(t *testing.T) {
	s, cause := NewSession(Target{}), errorf("%d%% read: %w", 5, io.EOF)
	require.ErrorIs(t, cause, io.EOF)
	s.missing(cause)
	s.textf("set %s=%s", "a=b", "c")
	require.Equal(t, map[string]Phrase{
		"5% read: EOF":    {"{}% read: {}", []string{"5", "EOF"}},
		"set a=b=c":       {"set {}={}", []string{"a=b", "c"}},
		`"x; y" is wrong`: {"{} is wrong", []string{`"x; y"`}},
	}, s.Phrases(Invalidf("%q is wrong", "x; y")))
}

func TestPhrasesRepeatAnIndexedArgument(t *testing.T) {
	require.Equal(t, map[string]Phrase{`a has b; add "a" b`: {"{} has {}; add {} {}", []string{"a", "b", `"a"`, "b"}}},
		NewSession(Target{}).Phrases(Invalidf("%s has %s; add %[1]q %s", "a", "b")))
}
