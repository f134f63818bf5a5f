package ops

import (
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The YAML library builds the tree of a whole document, at hundreds of bytes for a value that is written in two. So the
// lists of a manifest are first cut into many documents. Anchors stay valid: the decoder keeps them between documents.
const (
	// cutAfterMarks is the size of those documents, in marks: the characters of which a value needs at least one.
	cutAfterMarks = 1000
	// maxDocumentMarks bounds what cannot be cut.
	maxDocumentMarks = 20_000
	// linesPerCut is what each cut adds.
	linesPerCut = 2
)

// listKey matches the start of a line, or in JSON any text, that ends with the key of a list.
var listKey = regexp.MustCompile(`(?:^( *)|[{,]\s*)["']?(topics|groups|users|settings)["']?\s*:\s*$`)

// cutter cuts a manifest between the entries of its lists. It follows quotes and brackets only roughly. If it is wrong, a
// document is too large, malformed or refused by checkSeam; the limit does not depend on it.
type cutter struct {
	text   string
	out    strings.Builder
	copied int   // of text
	cuts   []int // the line in out of each separator
	line   int
	marks  int // in this document
	// lastKey is that of the last document that checkSeam has seen.
	lastKey string

	lineStart    int
	last         byte // of the line, apart from blanks
	quote        byte // or '#' in a comment
	depth        int
	listDepth    int    // of the list in brackets that can be cut
	reopen, shut string // begin and end a document within the current list; reopen is empty outside one
	dashColumn   int    // of the entries of a list without brackets; -1 before the first
}

// cutManifest returns documents with the same entries as text.
func cutManifest(text string, afterMarks int) (*cutter, error) {
	c := &cutter{text: text, line: 1}
	c.out.Grow(len(text) + len(text)/32)
	for i := 0; i < len(text); i++ {
		b, blankFollows := text[i], i+1 == len(text) || text[i+1] <= ' ' || text[i+1] >= 0x80
		if strings.IndexByte(",:[{?#", b) >= 0 && (b != '#' || c.quote != '#') || b == '-' && blankFollows {
			if c.marks++; c.marks > maxDocumentMarks {
				return nil, errorf("line %d: more than %d values or comments in one entry, or outside the lists", c.line,
					maxDocumentMarks)
			}
		}
		switch {
		case endsLine(text, i):
			c.endLine(i)
		case c.quote == '"' && b == '\\' && i+1 < len(text) && (text[i+1] == '"' || text[i+1] == '\\'):
			i++
		case c.quote != 0:
			if b == c.quote && b != '#' {
				c.quote = 0
			}
		case b > ' ':
			c.token(i, blankFollows, c.marks >= afterMarks)
		}
	}
	c.out.WriteString(text[c.copied:])
	return c, nil
}

// endsLine reports whether text[i] is the last byte of what the YAML library takes for a line break.
func endsLine(text string, i int) bool {
	switch head := text[:i+1]; text[i] {
	case '\n':
		return true
	case '\r':
		return !strings.HasPrefix(text[i+1:], "\n")
	case 0x85:
		return strings.HasSuffix(head, "\u0085")
	case 0xa8, 0xa9:
		return strings.HasSuffix(head, "\u2028") || strings.HasSuffix(head, "\u2029")
	}
	return false
}

func (c *cutter) endLine(i int) {
	if c.quote == '#' {
		c.quote = 0
	}
	c.line, c.lineStart, c.last = c.line+1, i+1, 0
	if rest := c.text[i+1:]; len(rest) > 3 && rest[:3] == "---" && strings.IndexByte(" \t\r\n", rest[3]) >= 0 {
		c.marks, c.quote, c.depth, c.reopen = 0, 0, 0, ""
	}
}

// token takes a character outside quotes and comments.
func (c *cutter) token(i int, blankFollows, due bool) {
	b := c.text[i]
	begins := c.depth > 0 && strings.IndexByte("[{,", c.last) >= 0 || strings.IndexByte("\x00:-?", c.last) >= 0
	switch {
	case b == '#' && (c.last == 0 || c.text[i-1] <= ' '):
		c.quote = b
		return
	case b == '"' && begins, b == '\'' && (begins || c.last == '\''):
		c.quote = b
	case (b == '[' || b == '{') && (begins || c.depth > 0):
		if c.depth++; b == '[' && c.depth <= 2 {
			c.beginBrackets(i)
		}
	case (b == ']' || b == '}') && c.depth > 0:
		if c.depth--; c.depth < c.listDepth {
			c.reopen, c.listDepth = "", 0
		}
	case b == ',' && due && c.depth > 0 && c.depth == c.listDepth && c.reopen != "":
		c.cut(i, i+1, c.shut+"\n---\n"+c.reopen, 1)
	case b == ':' && c.depth == 0 && i-c.lineStart < maxKeyBytes && c.text[i-min(i, 1)] != ':':
		if m := listKey.FindStringSubmatch(c.text[c.lineStart : i+1]); m != nil {
			c.reopen, c.listDepth, c.dashColumn = m[1]+m[2]+":", 0, -1
		}
	case b == '-' && blankFollows && c.last == 0 && c.depth == 0 && c.reopen != "":
		if c.dashColumn < 0 {
			c.dashColumn = i - c.lineStart
		} else if due && c.dashColumn == i-c.lineStart {
			c.cut(c.lineStart, c.lineStart, "---\n"+c.reopen+"\n", 0)
		}
	}
	c.last = b
}

// maxKeyBytes is how far the cutter looks back for the key of a list.
const maxKeyBytes = 64

func (c *cutter) beginBrackets(i int) {
	if c.depth == 1 && c.reopen != "" && c.dashColumn < 0 {
		c.reopen, c.shut, c.listDepth = c.reopen+" [", "]", 1
	} else if c.depth == 2 && c.reopen == "" {
		if m := listKey.FindStringSubmatch(c.text[max(i-maxKeyBytes, 0):i]); m != nil {
			c.reopen, c.shut, c.listDepth = "{"+m[2]+": [", "]}", 2
		}
	}
}

// cut replaces text[from:to]. The separator is so many lines below the current one.
func (c *cutter) cut(from, to int, with string, below int) {
	c.out.WriteString(c.text[c.copied:from])
	c.out.WriteString(with)
	c.cuts = append(c.cuts, c.line+linesPerCut*len(c.cuts)+below)
	c.copied, c.marks = to, 0
}

// checkSeam takes the documents in order. It refuses one that a cut has put under another key than the entries before it.
func (c *cutter) checkSeam(doc *yaml.Node) error {
	before := c.lastKey
	if c.lastKey = ""; doc.Kind != yaml.MappingNode || len(doc.Content) == 0 {
		return nil
	}
	c.lastKey = doc.Content[len(doc.Content)-2].Value
	if _, afterCut := slices.BinarySearch(c.cuts, doc.Line-1); afterCut && doc.Content[0].Value != before {
		return errorf("line %d: a long list needs a plain key on a line of its own", c.original(doc.Line+1))
	}
	return nil
}

// original turns a line of the documents into one of the text.
func (c *cutter) original(line int) int { return line - linesPerCut*sort.SearchInts(c.cuts, line) }

func (c *cutter) restoreLines(node *yaml.Node) {
	node.Line = c.original(node.Line)
	for _, child := range node.Content {
		c.restoreLines(child)
	}
}

// restoreLine corrects a syntax error.
func (c *cutter) restoreLine(err error) error {
	rest, _ := strings.CutPrefix(err.Error(), "yaml: line ")
	number, text, _ := strings.Cut(rest, ":")
	line, notNumber := strconv.Atoi(number)
	if notNumber != nil {
		return err
	}
	return errorf("yaml: line %d:%s", c.original(line), text)
}
