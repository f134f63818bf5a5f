package msgtrace

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var separators = strings.NewReplacer("|", "\x01", ";", "\x02")

func TestFormsOfOlderClients(t *testing.T) {
	f := func(text string, want ...Record) {
		t.Helper()
		require.Equal(t, want, slices.Collect(Records(separators.Replace(text))))
	}
	f("Pub|5||g|T|id||||3|2|0|true;",
		Record{Kind: Pub, Millis: 5, Group: "g", Topic: "T", ID: "id", Size: 3, CostMillis: 2, OK: true})
	after := Record{Kind: SubAfter, Request: "r", ID: "id", CostMillis: 7, Code: Threw}
	f("SubAfter|r|id|7|false||2;SubAfter|r|id|7|false||2|;", after, after)
	f(";Other|1;Pub|5;SubAfter|r|id|x|true;SubAfter|r|id|7|false||2", after)
}

// What was read can be written and read again, and no field can start a record of its own.
func FuzzRecords(f *testing.F) {
	f.Add(separators.Replace("Pub|5|r|g|T|id|t|k|b|3|2|0|o|true|c;SubBefore|6|r|g|q|id|1|null;SubAfter|q|id|7|true|k|0|9|g;"))
	f.Add(separators.Replace("EndTransaction|5|r|g|T|id|t|k|b|2|x|UNKNOW|true;Recall|5|r|g|T|id|true;"))
	f.Fuzz(func(t *testing.T, body string) {
		again := func(r Record) []Record { return slices.Collect(Records(string(r.AppendTo(nil)))) }
		for r := range Records(body[:min(len(body), MaxFieldBytes)]) {
			require.Equal(t, []Record{r}, again(r))
		}
		require.Len(t, again(Record{Kind: Pub, Keys: body}), 1)
	})
}
