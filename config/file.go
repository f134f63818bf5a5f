package config

import (
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magiconair/properties"

	"skylark/internal/textenc"
)

// Bounds of a configuration file and of the body of a change request.
const (
	maxFileBytes = 1 << 20
	maxEntries   = 4096
)

// invisible are the characters that come with keys copied from web pages or joined from several files.
const invisible = "\ufeff\u200b\u00a0\u3000"

// File is a parsed .properties text that remembers its lines, so that problems can be located and single
// values changed without touching comments and order.
type File struct {
	Name    string // as given, for messages
	Entries []Entry
	lines   []string // natural lines with their ends
	mixed   bool     // some text is not UTF-8
	open    bool     // the last line ends in a backslash
}

// Entry is one key and value. The value is trimmed.
type Entry struct {
	Key   string
	Value string
	Line  int // of the key, from 1
	end   int // line behind its last continuation line
	// misread says why the value may not be what its author meant.
	misread string
}

// LoadFile reads and parses path. Files over 1 MiB are refused.
func LoadFile(path string) (*File, error) { return loadWith(Parse, path) }

func loadWith(parse func(text, name string) (*File, error), path string) (*File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	if len(text) > maxFileBytes {
		return nil, Problems{{File: path, Msg: fmt.Sprintf("file is larger than %d bytes", maxFileBytes)}}
	}
	return parse(string(text), path)
}

// Parse reads a Java .properties text; name is used in messages alone. The error is a Problems with every
// line that cannot be read.
func Parse(text, name string) (*File, error) {
	if len(text) > maxFileBytes {
		return nil, Problems{{File: name, Msg: fmt.Sprintf("text is larger than %d bytes", maxFileBytes)}}
	}
	text, err := textenc.DecodeWide(text)
	if err != nil {
		return nil, Problems{{File: name, Msg: err.Error()}}
	}
	f := &File{Name: name, mixed: !utf8.ValidString(text)}
	f.lines = splitLines(strings.TrimPrefix(text, "\ufeff"))
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	var bad Problems
	for i := 0; i < len(f.lines); {
		logical, next := f.logicalLine(i)
		if logical == "" {
			i = next
			continue
		}
		logical, misread := f.decode(logical)
		p, err := loader.LoadBytes([]byte(joinSurrogates(logical)))
		switch {
		case len(f.Entries) == maxEntries:
			msg := fmt.Sprintf("more than %d keys", maxEntries)
			return nil, append(bad, Problem{File: name, Line: i + 1, Msg: msg})
		case len(bad) == maxEntries:
			return nil, bad
		case err != nil:
			bad = append(bad, Problem{File: name, Line: i + 1, Msg: "cannot be read: " + err.Error()})
		case len(p.Keys()) == 1:
			key := p.Keys()[0]
			value, _ := p.Get(key)
			f.Entries = append(f.Entries, Entry{Key: strings.Trim(key, invisible), Value: strings.TrimSpace(value),
				Line: i + 1, end: next, misread: misread})
		default:
			bad = append(bad, Problem{File: name, Line: i + 1, Msg: "no key"})
		}
		i = next
	}
	if bad != nil {
		return nil, bad
	}
	return f, nil
}

// splitLines cuts at LF, CR and CRLF and keeps the ends.
func splitLines(text string) []string {
	var lines []string
	for text != "" {
		n := strings.IndexAny(text, "\r\n")
		switch {
		case n < 0:
			n = len(text)
		case strings.HasPrefix(text[n:], "\r\n"):
			n += 2
		default:
			n++
		}
		lines = append(lines, text[:n])
		text = text[n:]
	}
	return lines
}

// logicalLine joins line i with its continuation lines, as Java does: a line that ends in an odd number of
// backslashes goes on in the next, whose leading blanks do not count. Blank and comment lines give "".
func (f *File) logicalLine(i int) (text string, next int) {
	const blanks = " \t\f"
	line := strings.TrimLeft(strings.TrimRight(f.lines[i], "\r\n"), blanks)
	i++
	if line == "" || line[0] == '#' || line[0] == '!' {
		return "", i
	}
	var joined strings.Builder
	for ; continues(line); i++ {
		joined.WriteString(line[:len(line)-1])
		if i == len(f.lines) {
			f.open = true
			return joined.String(), i
		}
		line = strings.TrimLeft(strings.TrimRight(f.lines[i], "\r\n"), blanks)
	}
	return joined.String() + line, i
}

// surrogates finds a character beyond U+FFFF as Java escapes it.
var surrogates = regexp.MustCompile(`\\\\|\\u([dD][89abAB][[:xdigit:]]{2})\\u([dD][c-fC-F][[:xdigit:]]{2})`)

// joinSurrogates decodes what surrogates finds, since the properties library decodes each half by itself.
// Escaped backslashes are matched too, to be stepped over.
func joinSurrogates(line string) string {
	if !strings.Contains(line, `\u`) {
		return line
	}
	return surrogates.ReplaceAllStringFunc(line, func(m string) string {
		if len(m) < 12 {
			return m
		}
		hi, _ := strconv.ParseUint(m[2:6], 16, 16)
		lo, _ := strconv.ParseUint(m[8:12], 16, 16)
		return string(utf16.DecodeRune(rune(hi), rune(lo)))
	})
}

func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// Map gives the values by key; of a key that stands twice the last one. Use it on the body of a change
// request.
func (f *File) Map() map[string]string {
	m := make(map[string]string, len(f.Entries))
	for _, e := range f.Entries {
		m[e.Key] = e.Value
	}
	return m
}

// Edited is the text of the file with some values replaced. A key that stands there keeps its place (an
// earlier double goes), others are added at the end in alphabetical order. Everything else stays byte for
// byte. New lines are pure ASCII with \u escapes, so that Java reads them too. f may be nil: then only the
// changes are there.
func (f *File) Edited(changes map[string]string) string {
	var b strings.Builder
	done, end := make(map[string]bool), f.lineEnd()
	if f != nil {
		f.editLines(&b, changes, done)
	}
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(changes)), func(key string) bool { return done[key] })
	if s := b.String(); len(added) > 0 && s != "" && !strings.HasSuffix(s, "\n") && !strings.HasSuffix(s, end) {
		b.WriteString(end)
	}
	if len(added) > 0 && f != nil && f.open {
		b.WriteString(end) // ends what the last backslash continues
	}
	for _, key := range added {
		b.WriteString(propertyLine(key, changes[key]) + end)
	}
	return b.String()
}

// lineEnd returns the end of the first line, which new lines get too.
func (f *File) lineEnd() string {
	if f != nil && len(f.lines) > 0 {
		if i := strings.IndexAny(f.lines[0], "\r\n"); i >= 0 {
			return f.lines[0][i:]
		}
	}
	return "\n"
}

func (f *File) editLines(b *strings.Builder, changes map[string]string, done map[string]bool) {
	next := 0
	for _, e := range f.Entries {
		value, changed := changes[e.Key]
		if !changed {
			continue
		}
		b.WriteString(strings.Join(f.lines[next:max(next, e.Line-1)], ""))
		next = e.end
		if _, last := lastEntry([]*File{f}, e.Key); e.Line == last.Line {
			b.WriteString(propertyLine(e.Key, value) + f.lineEnd())
			done[e.Key] = true
		}
	}
	b.WriteString(strings.Join(f.lines[next:], ""))
}

func propertyLine(key, value string) string {
	return escape(key, " :=#!") + "=" + escape(value, "")
}

// escape writes text so that Java's Properties.load gives it back. A backslash goes before the special
// bytes and before a leading blank.
func escape(text, special string) string {
	var b strings.Builder
	for i, r := range text {
		switch {
		case r == '\\' || r == ' ' && i == 0 || strings.ContainsRune(special, r):
			b.WriteByte('\\')
			b.WriteRune(r)
		case r >= ' ' && r < 0x7f:
			b.WriteRune(r)
		case r > 0xffff:
			hi, lo := utf16.EncodeRune(r)
			fmt.Fprintf(&b, `\u%04X\u%04X`, hi, lo)
		default:
			fmt.Fprintf(&b, `\u%04X`, r)
		}
	}
	return b.String()
}
