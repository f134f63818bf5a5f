// Package termjson writes JSON that is safe to show on a terminal.
package termjson

import (
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// NewEncoder is json.NewEncoder that also escapes the characters with which users' text could control a terminal or
// reorder a line. The standard one passes those from U+007F on.
func NewEncoder(w io.Writer) *json.Encoder { return json.NewEncoder(escaper{w}) }

// escaper relies on the encoder to write whole values.
type escaper struct{ w io.Writer }

func (e escaper) Write(p []byte) (int, error) {
	out := make([]byte, 0, len(p))
	for _, c := range string(p) {
		if c == '\n' || unicode.IsGraphic(c) {
			out = utf8.AppendRune(out, c)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	if _, err := e.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
