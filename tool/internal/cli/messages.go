package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
	"time"

	"skylark/internal/cmdline"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/jsondepth"
	"skylark/internal/ops"
	"skylark/internal/wording"
)

// list follows the cursor of an operation that returns an ops.Found, and prints the messages as they come.
func (r *runner) list(ctx context.Context, s *ops.Session, op ops.Operation, args any, p *ops.Paging) (err error) {
	out, wanted, told := &listing{runner: r, export: p.Export}, p.Wanted(), time.Now()
	var at *ops.Coverage
	for err == nil && (at == nil || out.count < wanted && at.Cursor != "") {
		if at != nil {
			p.Limit, p.Cursor = new(wanted-out.count), at.Cursor
			if time.Since(told) >= progressInterval {
				told = time.Now()
				fmt.Fprintf(r.term.Err, "scanned %d of %d messages, found %d; Ctrl-C stops\n", at.Scanned, at.Range, out.count)
			}
		}
		var page any
		if page, err = op.Run(ctx, s, args); err == nil {
			at = page.(interface{ Reached() *ops.Coverage }).Reached()
			err = out.add(page, at.Cursor == "")
		}
	}
	if err != nil && ctx.Err() != nil {
		err = errors.New("the search was stopped before its end")
	}
	if at != nil {
		err = cmp.Or(err, out.end(at))
	}
	if _, dead := args.(*ops.DeadLetterArgs); err == nil && out.count == 0 && !dead && !r.json {
		fmt.Fprintln(r.term.Err, "no message matches; delayed messages that still wait and open transactions are not searched: "+
			"see 'timer list' and 'transaction list'")
	}
	return cmp.Or(err, Warn(r.term.Err, s))
}

// listing prints pages as tables, as JSON Lines or as one JSON object, and keeps none of them.
type listing struct {
	*runner
	export bool
	count  int
}

const itemsOpening = "{\n  \"items\": ["

func (l *listing) add(page any, last bool) error {
	items := reflect.ValueOf(page).Elem().FieldByName("Items")
	if !l.export && !l.json {
		if l.count += items.Len(); items.Len() > 0 || last && l.count == 0 {
			return printText(l.term.Out, page)
		}
		return nil
	}
	var text bytes.Buffer
	e := termjson.NewEncoder(&text)
	e.SetEscapeHTML(false)
	for _, item := range items.Seq2() {
		if l.count++; !l.export {
			before := ","
			if l.count == 1 {
				before = itemsOpening
			}
			text.WriteString(before + "\n    ")
			e.SetIndent("    ", "  ")
		}
		if err := e.Encode(item.Interface()); err != nil {
			return err
		}
		if !l.export {
			text.Truncate(text.Len() - 1)
		}
	}
	_, err := text.WriteTo(l.term.Out)
	return err
}

func (l *listing) end(at *ops.Coverage) (err error) {
	switch {
	case l.json && !l.export:
		before := "\n  "
		if l.count == 0 {
			before = itemsOpening
		}
		rest, _ := json.MarshalIndent(at, "", "  ") // numbers and base64
		_, err = fmt.Fprintf(l.term.Out, "%s],%s\n", before, rest[1:])
	case at.Cursor != "":
		fmt.Fprintln(l.term.Err, wording.Countf("%d more messages are in the range; --limit 0 goes through all",
			at.Range-at.Scanned))
	}
	return err
}

// openLines streams a regular file. A pipe can be read only once, so it is kept in memory.
func (r *runner) openLines(a *ops.ImportArgs) (err error) {
	if info, err := os.Stat(a.Lines); err == nil && info.Mode().IsRegular() && a.Lines != "-" {
		a.Open = func() (io.ReadCloser, error) { return os.Open(a.Lines) }
		return nil
	}
	a.Lines, err = r.read(a.Lines)
	return err
}

// bodyLine is a body in a list.
func bodyLine(m *ops.Message) string {
	if m.Binary() {
		return "0x" + hex.EncodeToString(m.Bytes())
	}
	return cmdline.Printable(m.Body, "")
}

// bodyBlock returns a hex dump or indented JSON, and nothing for other text.
func bodyBlock(m *ops.Message) string {
	if m.Binary() {
		return hex.Dump(m.Bytes())
	}
	var out bytes.Buffer
	text := strings.TrimSpace(strings.TrimPrefix(m.Body, "\ufeff"))
	depth := jsondepth.Of(text, maxIndents)
	if depth == 0 || depth > maxIndents || json.Indent(&out, []byte(text), "", "  ") != nil {
		return ""
	}
	return cmdline.Printable(out.String(), "\n") + "\n"
}

// maxIndents bounds how much indenting can enlarge a body.
const maxIndents = 20

// bodyOwner returns the message whose body the column is, or nil.
func (c column) bodyOwner(row reflect.Value) *ops.Message {
	if c.label == "body" {
		if m, ok := reflect.Indirect(row).FieldByIndex(c.index[:len(c.index)-1]).Interface().(ops.Message); ok {
			return &m
		}
	}
	return nil
}
