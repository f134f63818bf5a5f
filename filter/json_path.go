package filter

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
)

// maxJSONValues bounds the calls of JSON_VALUE in an expression. Each scans the body.
const maxJSONValues = 64

// pathStep is the member of an object or, if index is not negative, the element of an array.
type pathStep struct {
	member string
	index  int
}

var stepSyntax = regexp.MustCompile(`^(?:\.([^\s."'*?()\[\]]+)|\.("(?:[^"\\]|\\.)*")|\[(\d{1,9})\])`)

// parsePath reads $, followed by any of .name, ."any name" and [3]. rest is the text that is none of these.
func parsePath(text string) (path []pathStep, rest string, ok bool) {
	rest, ok = strings.CutPrefix(text, "$")
	for ok && rest != "" {
		m := stepSyntax.FindStringSubmatch(rest)
		if m == nil {
			return nil, rest, false
		}
		step := pathStep{member: m[1], index: -1}
		if m[2] != "" && json.Unmarshal([]byte(m[2]), &step.member) != nil {
			return nil, rest, false
		}
		if m[3] != "" {
			step.index, _ = strconv.Atoi(m[3]) // nine digits
		}
		path, rest = append(path, step), rest[len(m[0]):]
	}
	return path, rest, ok
}

// beginsJSONValue reports whether the identifier t is followed by "(BODY". Any other use of either word is a property.
func (p *parser) beginsJSONValue(t token) bool {
	if p.tok.kind != tokOpen || !strings.EqualFold(p.text(t), "JSON_VALUE") {
		return false
	}
	ahead := p.lexer
	first, err := ahead.next()
	return err == nil && first.kind == tokIdent && strings.EqualFold(p.text(first), "BODY")
}

func (p *parser) parseJSONValue(name token) (operand, error) {
	var literal token
	for _, kind := range []tokenKind{tokOpen, tokIdent, tokComma, tokString, tokClose} {
		t, err := p.expect(kind)
		if err != nil {
			return operand{}, err
		}
		if kind == tokString {
			literal = t
		}
	}
	path, rest, ok := parsePath(p.unquote(literal))
	if !ok {
		return operand{}, p.fail(literal.start, "expected a JSON path such as %s, found %.40q", `$.a[0]."b c"`, rest)
	}
	if p.jsonValues++; p.jsonValues > maxJSONValues {
		return operand{}, p.fail(name.start, "more than %d calls of JSON_VALUE", maxJSONValues)
	}
	return operand{expr: &jsonValue{path: path}, class: classProperty, off: name.start}, nil
}

// compareAsText makes a JSON_VALUE that meets a string literal give numbers and booleans as they are written.
func compareAsText(x operand) {
	if v, ok := x.expr.(*jsonValue); ok {
		v.asText = true
	}
}
