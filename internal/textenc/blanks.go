package textenc

import (
	"strings"
	"unicode"

	"skylark/internal/wording"
)

// oddBlank names the first character of line n of YAML that looks like its indentation, or like the space after a dash or a
// key, and is none. It returns nil if there is no such character. It quotes nothing else, since the line may have a secret.
func oddBlank(n int, line string) error {
	odd := func(c rune) bool {
		return c > unicode.MaxASCII && (unicode.IsSpace(c) || c == '\u200b' || c == '\ufeff')
	}
	inKey, afterKey := false, false
	for _, c := range strings.TrimRight(line, "\r\n") {
		switch {
		case c == '\t' && !inKey:
			return wording.Errorf("; line %d has a tab; indent with spaces", n)
		case odd(c) && c == '\u00a0':
			return wording.Errorf("; line %d has a no-break space (U+00A0); use plain spaces", n)
		case odd(c):
			return wording.Errorf("; line %d has the blank %U; use plain spaces", n, c)
		case c == '：' && !afterKey:
			return wording.Errorf("; line %d has a full-width colon (U+FF1A); use a plain one", n)
		case c == ' ' || c == '\t' || c == '-' && !afterKey:
		case afterKey || c == '#' || c == '"' || c == '\'':
			return nil
		default:
			inKey, afterKey = true, c == ':'
		}
	}
	return nil
}

// BlankHint returns a phrase to append to an error about a YAML text, for its first line with an oddBlank, or an empty one.
func BlankHint(text string) error {
	n := 0
	for line := range strings.Lines(text) {
		n++
		if hint := oddBlank(n, line); hint != nil {
			return hint
		}
	}
	return wording.Errorf("")
}
