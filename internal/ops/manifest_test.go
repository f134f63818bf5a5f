package ops

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

var manifestForms = []string{
	"topics:\n- &a {name: a, queues: 2}\n- {<<: *a, name: b}\n---\ngroups: [{name: g}, {name: h},\n {name: i},]\n---\n",
	"  topics: # it's [\r\n    - name: a\r\n      brokers:\r\n      - x\r\n    - name: 'b'',['\r\n" +
		"  groups:\r\n  - name: g\r\n  - name: h",
	`{"topics": [{"name": "a\",", "brokers": ["x", "y"]}, {"name": "b"}],` + "\n" + `"groups":[{"name":"g"},{"name":"h"}]}`,
	"groups:\n- name: g\n  retryPolicy: |\n    {\"a\": [1, 2]}\n    - x\n- name: h\ntopics:\n  [{name: a},\n  {name: b}]",
	"# \xca\xfd\ntopics:\n- name: 数据\n- name: b",
}

func TestCutsChangeNoEntry(t *testing.T) {
	for _, text := range manifestForms {
		whole, problems := parseInCuts(text, math.MaxInt)
		require.Empty(t, problems, text)
		cut, problems := parseInCuts(text, 1)
		require.Empty(t, problems, text)
		require.Equal(t, whole, cut, text)
	}
	_, problems := parseInCuts("topics:\n- name: a\n- name: b\n- name: c\n- name: @", 1)
	require.ErrorContains(t, errors.Join(problems...), "line 5:")
}

func TestNoEntryIsDroppedOrPutIntoAnotherList(t *testing.T) {
	f := func(text string, afterMarks int, want string) {
		t.Helper()
		_, problems := parseInCuts(text, afterMarks)
		require.ErrorContains(t, errors.Join(problems...), want, text)
	}
	const entries = "\n- name: a\n- name: b\n"
	for _, key := range []string{"~:", "null:", "&a :"} {
		f("topics:\n"+key+entries, cutAfterMarks, "line 2: a key is empty")
	}
	f("topics: [{name: a, ~: 1}]", cutAfterMarks, "line 1: a key is empty")
	for _, head := range []string{"topics:\n&a groups:", "topics:\n? groups\n:"} {
		f(head+entries, 1, "a long list needs a plain key")
	}
	for _, lineBreak := range []string{"\r", "\r\n", "\u0085", "\u2028", "\u2029"} {
		got, problems := parseInCuts("topics: #"+lineBreak+"groups:"+entries, 1)
		require.Empty(t, problems)
		require.Equal(t, []manifestEntry{{3, &GroupSpec{Name: "a"}}, {4, &GroupSpec{Name: "b"}}}, got, "%q", lineBreak)
	}
}

// Cuts never change what a file means.
func FuzzManifest(f *testing.F) {
	for _, text := range manifestForms {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		whole, wholeProblems := parseInCuts(text, math.MaxInt)
		cut, cutProblems := parseInCuts(text, 1)
		if len(wholeProblems)+len(cutProblems) > 0 {
			return
		}
		specs := func(entries []manifestEntry) (list []any) {
			for _, e := range entries {
				require.Positive(t, e.line)
				list = append(list, e.spec)
			}
			return list
		}
		require.Equal(t, specs(whole), specs(cut))
	})
}

func TestLargeExportsAreRead(t *testing.T) {
	m := &Manifest{}
	for i := range maxDocumentMarks / 5 {
		m.Topics = append(m.Topics, TopicSpec{Name: fmt.Sprint("t", i), Brokers: []string{"a", "b"}, Perm: "RW"})
		m.Groups = append(m.Groups, GroupSpec{Name: fmt.Sprint("g", i), RetryPolicy: `{"type":"CUSTOMIZED","next":[1,2]}`})
	}
	for _, marshal := range []func(any) ([]byte, error){yaml.Marshal, json.Marshal} {
		text, err := marshal(m)
		require.NoError(t, err)
		entries, problems := parseManifest(string(text))
		require.Empty(t, problems)
		require.Len(t, entries, 2*len(m.Topics))
	}
}

func TestHostileManifestsCostLittle(t *testing.T) {
	f := func(head, item, tail, want string) {
		t.Helper()
		text := head + strings.Repeat(item, 2<<20/len(item)) + tail
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, problems := parseManifest(text)
		runtime.ReadMemStats(&after)
		require.ErrorContains(t, errors.Join(problems...), want)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4*len(text)), "%s%s", head, item)
	}
	f("topics: [", "1,", "]", "want keys with values")
	f(`{"topics":[`, "{},", "]}", "is missing")
	f("topics:\n", "-\n", "", "is missing")
	f("topics: [{brokers: [", "a,", "]}]", "more than 20000")
	f("topics: [", "{name: a},", "]", "line 1 already has topic a")
	f("other: [", "1,", "]", "more than 20000")
	f("topics: ", "[", "", "more than 20000")
	f("", "- ", "", "more than 20000")
	f("a: b\"\nc: |\n '\nd: [", "1,", "]", "more than 20000")
	f("topics:\n- &a {name: a, <<: *a}\n", "- *a\n", "", "aliases")
	f("topics:\n- &a {name: a, brokers: ["+strings.Repeat("a,", 5000)+"]}\n", "- *a\n", "", "aliases")
}
