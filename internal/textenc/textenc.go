// Package textenc reads the encodings in which people save files, and the lists that they type.
package textenc

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// NotUTF8 is said of a line in an encoding that cannot be told from its bytes.
const NotUTF8 = "is not UTF-8 but another encoding, such as GBK or Latin-1; save the file as UTF-8"

const notText = "contains NUL bytes or mixes UTF-16 or UTF-32 with other text; save it as UTF-8"

// DecodeWide converts UTF-16 with a byte order mark to UTF-8, and returns other text as it is. It refuses NUL bytes,
// because a wide encoding read as bytes would turn every key into an unknown one.
func DecodeWide(text string) (string, error) {
	if !strings.Contains(text, "\x00") {
		return text, nil
	}
	var order binary.ByteOrder
	switch {
	case strings.HasPrefix(text, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(text, "\xfe\xff"):
		order = binary.BigEndian
	}
	if order != nil {
		units := make([]uint16, len(text)/2)
		for i := range units {
			units[i] = order.Uint16([]byte(text[2*i : 2*i+2]))
		}
		text = string(utf16.Decode(units)) + strings.Repeat("\x00", len(text)%2) // half a unit is refused
	}
	if before, _, found := strings.Cut(text, "\x00"); found {
		return "", fmt.Errorf("line %d %s", strings.Count(before, "\n")+1, notText)
	}
	return text, nil
}

// PEM returns text without UTF-8 byte order marks, behind which encoding/pem sees no block. Joined files have several.
func PEM[T string | []byte](text T) []byte {
	return []byte(strings.ReplaceAll(string(text), "\ufeff", "\n"))
}

// Doubtful reports whether a line of a file that is not all UTF-8 may be in the other encoding. Short words in GBK are often
// valid UTF-8 too, as characters of two bytes; Chinese in UTF-8 has three.
func Doubtful(line string) bool {
	return !utf8.ValidString(line) || utf8.RuneCountInString(line) < len(line) &&
		!strings.ContainsFunc(line, func(r rune) bool { return utf8.RuneLen(r) > 2 })
}

// DecodeYAML returns a YAML or JSON text as UTF-8 with the same lines. Comments may be in any encoding. The error names the
// first line that has a value in another one, and does not quote it.
func DecodeYAML(text string) (string, error) {
	text, err := DecodeWide(text)
	if text = strings.TrimPrefix(text, "\ufeff"); err != nil || utf8.ValidString(text) {
		return text, err
	}
	var decoded strings.Builder
	n := 0
	for line := range strings.Lines(text) {
		if n++; !utf8.ValidString(line) {
			line = withoutComment(line)
		}
		if Doubtful(withoutComment(line)) {
			return "", fmt.Errorf("line %d %s", n, NotUTF8)
		}
		decoded.WriteString(line)
	}
	return decoded.String(), nil
}

// withoutComment cuts a line at a # that follows a blank and is outside quotes.
func withoutComment(line string) string {
	var quote byte
	for i, before := 0, byte(' '); i < len(line); i, before = i+1, line[i] {
		switch c := line[i]; {
		case quote == 0 && c == '#' && (before == ' ' || before == '\t'):
			return line[:i] + "\n"
		case quote == 0 && (c == '"' || c == '\'') && strings.IndexByte(" \t[{,:'", before) >= 0:
			quote = c
		case c == quote && (c == '\'' || before != '\\'):
			quote = 0
		}
	}
	return line
}
