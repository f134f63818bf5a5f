package textenc

import (
	"fmt"
	"strings"
	"unicode"
)

// oddBlank names the first character of a line of YAML that looks like its indentation, or like the space after a dash or a
// key, and is none. It returns "" if there is no such character. It quotes nothing else, since the line may have a secret.
func oddBlank(line string) string {
	odd := func(c rune) bool {
		return c > unicode.MaxASCII && (unicode.IsSpace(c) || c == '\u200b' || c == '\ufeff')
	}
	inKey, afterKey := false, false
	for _, c := range strings.TrimRight(line, "\r\n") {
		switch {
		case c == '\t' && !inKey:
			return "a tab; indent with spaces"
		case odd(c) && c == '\u00a0':
			return "a no-break space (U+00A0); use plain spaces"
		case odd(c):
			return fmt.Sprintf("the blank %U; use plain spaces", c)
		case c == '：' && !afterKey:
			return "a full-width colon (U+FF1A); use a plain one"
		case c == ' ' || c == '\t' || c == '-' && !afterKey:
		case afterKey || c == '#' || c == '"' || c == '\'':
			return ""
		default:
			inKey, afterKey = true, c == ':'
		}
	}
	return ""
}

// BlankHint returns a phrase to append to an error about a YAML text, for its first line with an oddBlank, or "".
func BlankHint(text string) string {
	n := 0
	for line := range strings.Lines(text) {
		if n++; oddBlank(line) != "" {
			return fmt.Sprintf("; line %d has %s", n, oddBlank(line))
		}
	}
	return ""
}
