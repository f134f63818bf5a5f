package cli

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"skylark/internal/cmdline"
	"skylark/internal/ops"
)

const (
	timeLayout = time.DateTime + ".000"
	// maxCell bounds a table's cell, in characters.
	maxCell = 260
)

// printText shows a result of package ops: fields as lines, and lists as tables. The tag table:"-" hides a field.
// table:"detail" hides it in tables only, or shows a list one element after another.
func printText(out io.Writer, result any) error {
	buffer := bufio.NewWriter(out)
	w := tabwriter.NewWriter(buffer, 0, 0, 2, ' ', 0)
	v := reflect.Indirect(reflect.ValueOf(result))
	if plan, ok := result.(*ops.Plan); ok {
		printPlan(w, plan)
	} else if items := v.FieldByName("Items"); items.IsValid() {
		printTable(w, items, "")
	} else {
		printFields(w, v, "")
	}
	return cmp.Or(w.Flush(), buffer.Flush())
}

func printPlan(w io.Writer, plan *ops.Plan) {
	switch {
	case len(plan.Steps) == 0:
		fmt.Fprintln(w, "nothing to change")
	case plan.Sent != nil:
		printFields(w, reflect.ValueOf(*plan.Sent), "")
	default:
		for _, details := range []any{plan.Queues, plan.Remains, plan.Offsets} {
			if list := reflect.ValueOf(details); list.Len() > 0 {
				printTable(w, list, "")
				fmt.Fprintln(w)
				break
			}
		}
		printTable(w, reflect.ValueOf(plan.Steps), "")
	}
}

// column is a field that is shown.
type column struct {
	label    string
	index    []int
	detail   bool
	optional bool // left out of a table where no row has a value
}

func columnsOf(t reflect.Type) (columns []column) {
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "-" && f.Tag.Get("table") != "-" {
			tag := f.Tag.Get("table")
			columns = append(columns, column{words(name), f.Index, tag == "detail", tag == "optional"})
		}
	}
	return columns
}

func (c column) emptyIn(list reflect.Value) bool {
	for _, item := range list.Seq2() {
		if !reflect.Indirect(item).FieldByIndex(c.index).IsZero() {
			return false
		}
	}
	return true
}

func printTable(w io.Writer, list reflect.Value, indent string) {
	row := list.Type().Elem()
	if row.Kind() == reflect.Pointer {
		row = row.Elem()
	}
	columns := slices.DeleteFunc(columnsOf(row), func(c column) bool { return c.detail || c.optional && c.emptyIn(list) })
	line := func(cell func(column) string) {
		cells := make([]string, len(columns))
		for i, c := range columns {
			cells[i] = cell(c)
		}
		fmt.Fprintln(w, indent+strings.Join(cells, "\t"))
	}
	line(func(c column) string { return strings.ToUpper(c.label) })
	for _, item := range list.Seq2() {
		line(func(c column) string {
			text := valueText(reflect.Indirect(item).FieldByIndex(c.index))
			if m := c.bodyOwner(item); m != nil {
				text = bodyLine(m)
			}
			if utf8.RuneCountInString(text) > maxCell {
				return fmt.Sprintf("%.*s…", maxCell, text)
			}
			return cmp.Or(text, "-")
		})
	}
}

func printFields(w io.Writer, v reflect.Value, indent string) {
	for _, c := range columnsOf(v.Type()) {
		field := reflect.Indirect(v.FieldByIndex(c.index))
		if m := c.bodyOwner(v); m != nil {
			if block := bodyBlock(m); block != "" {
				fmt.Fprintf(w, "%s%s:\n", indent, c.label)
				for line := range strings.Lines(block) {
					fmt.Fprint(w, indent, "  ", line)
				}
				continue
			}
		}
		switch isList := field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct; {
		case isList && field.Len() == 0:
		case isList && c.detail:
			for _, item := range field.Seq2() {
				fmt.Fprintln(w)
				printFields(w, item, indent)
			}
		case isList:
			fmt.Fprintf(w, "%s%s:\n", indent, c.label)
			printTable(w, field, indent+"  ")
		case field.Kind() == reflect.String && field.Type() == reflect.TypeFor[ops.Lines]() && field.Len() > 0:
			fmt.Fprintf(w, "%s%s:\n%s\n", indent, c.label, cmdline.Printable(strings.ReplaceAll(field.String(), "\t", "    "), "\n"))
		case field.Kind() == reflect.Struct && field.Type() != reflect.TypeFor[time.Time]():
			fmt.Fprintf(w, "%s%s:\n", indent, c.label)
			printFields(w, field, indent+"  ")
		default:
			if text := valueText(field); text != "" {
				fmt.Fprintf(w, "%s%s:\t%s\n", indent, c.label, text)
			}
		}
	}
}

func valueText(v reflect.Value) string {
	if v = reflect.Indirect(v); !v.IsValid() {
		return ""
	}
	switch x := v.Interface().(type) {
	case time.Time:
		if x.IsZero() {
			return ""
		}
		return x.Format(timeLayout)
	case float64:
		return strconv.FormatFloat(math.Round(x*100)/100, 'f', -1, 64)
	case []string:
		return cmdline.Printable(strings.Join(x, ","), "")
	case map[string]string:
		return cmdline.Printable(Pairs(x), "")
	default:
		return cmdline.Printable(fmt.Sprint(x), "")
	}
}

// Pairs lists a map as "a=1, b=2".
func Pairs(m map[string]string) string {
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		parts = append(parts, key+"="+m[key])
	}
	return strings.Join(parts, ", ")
}
