package filter

import (
	"strconv"
	"strings"
	"unsafe"

	"github.com/tidwall/gjson"

	"skylark/codec"
	"skylark/internal/jsondepth"
)

// JSON_VALUE is null for a body beyond these limits.
const (
	MaxJSONBytes = 4 << 20 // after decompression
	MaxJSONDepth = 64
)

// ReadsBody reports whether the condition uses JSON_VALUE. Only MatchRecord can decide such a condition, and it may take
// milliseconds.
func (q *SQL) ReadsBody() bool { return q != nil && q.readsBody }

// MatchRecord is Match for a whole message.
func (q *SQL) MatchRecord(rec *codec.Record) (matched bool, err error) {
	m := &message{rec: rec}
	if matched, err = q.judge(m); m.text == "" {
		return matched, err
	}
	// Checking the whole body costs most, so it is done only if a body that is not JSON would get another answer.
	m.root = gjson.Result{}
	without, errWithout := q.judge(m)
	if matched == without && err == nil && errWithout == nil || isShallow(m.text) && gjson.Valid(m.text) { // Valid recurses
		return matched, err
	}
	return without, errWithout
}

// message parses its body when it is first needed.
type message struct {
	rec    *codec.Record
	parsed bool
	text   string
	root   gjson.Result // of text, which may be malformed
}

// Lookup implements Properties.
func (m *message) Lookup(name string) ([]byte, bool) { return m.rec.Property(name) }

func (m *message) document() gjson.Result {
	if m.parsed {
		return m.root
	}
	m.parsed = true
	data, err := codec.DecompressBody(m.rec.Body, m.rec.SysFlag, MaxJSONBytes)
	text := strings.TrimPrefix(unsafe.String(unsafe.SliceData(data), len(data)), "\ufeff")
	if err == nil && len(data) <= MaxJSONBytes {
		m.text, m.root = text, gjson.Parse(text)
	}
	return m.root
}

func isShallow(text string) bool {
	return jsondepth.Of(text, MaxJSONDepth) <= MaxJSONDepth
}

// jsonValue is the scalar at a path of the body, or null.
type jsonValue struct {
	path   []pathStep
	asText bool
}

func (e *jsonValue) eval(p Properties) (value, error) {
	m, ok := p.(*message)
	if !ok || len(e.path) > MaxJSONDepth { // each step may read the whole body
		return null, nil
	}
	at := m.document()
	for _, step := range e.path {
		at = step.child(at)
	}
	switch raw := strings.TrimSpace(at.Raw); {
	case at.Type == gjson.Null, at.Type == gjson.JSON:
		return null, nil
	case at.Type == gjson.String:
		return value{kind: kindString, str: []byte(at.Str)}, nil
	case e.asText:
		return value{kind: kindString, str: []byte(raw)}, nil
	case at.IsBool():
		return boolean(at.Bool()), nil
	default:
		if n, err := strconv.ParseInt(raw, 10, 64); err == nil {
			return value{kind: kindLong, num: n}, nil
		}
		return double(at.Num), nil
	}
}

// child takes the first of several members with one name.
func (s pathStep) child(parent gjson.Result) (found gjson.Result) {
	if s.index < 0 && !parent.IsObject() || s.index >= 0 && !parent.IsArray() {
		return found
	}
	i := 0
	for key, v := range parent.ForEach {
		if i == s.index || s.index < 0 && key.Str == s.member {
			return v
		}
		i++
	}
	return found
}
