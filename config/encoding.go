package config

import (
	"encoding/binary"
	"errors"
	"strings"
	"unicode/utf16"
)

var errNotText = errors.New("contains NUL bytes or mixes UTF-16 or UTF-32 with other text; save it as UTF-8")

// decodeWide converts UTF-16 with a byte order mark to UTF-8, and returns other text as it is. It refuses NUL bytes,
// because a wide encoding read as bytes would turn every key into an unknown one.
func decodeWide(text string) (string, error) {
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
		if len(text)%2 != 0 {
			return "", errNotText
		}
		units := make([]uint16, len(text)/2)
		for i := range units {
			units[i] = order.Uint16([]byte(text[2*i : 2*i+2]))
		}
		text = string(utf16.Decode(units))
	}
	if strings.Contains(text, "\x00") {
		return "", errNotText
	}
	return text, nil
}

func decodeLatin1(text string) string {
	runes := make([]rune, len(text))
	for i := range len(text) {
		runes[i] = rune(text[i])
	}
	return string(runes)
}
