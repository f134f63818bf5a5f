// Package jsondepth measures JSON text before it goes to code whose cost grows with its nesting.
package jsondepth

// Of returns the deepest nesting of arrays and objects in text, which need not be valid. It stops reading at limit+1.
func Of(text string, limit int) (deepest int) {
	depth, quoted := 0, false
	for i := 0; i < len(text) && depth <= limit; i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
			deepest = max(deepest, depth)
		case c == '}' || c == ']':
			depth--
		}
	}
	return deepest
}
