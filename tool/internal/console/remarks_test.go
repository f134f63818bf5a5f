package console

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/skylarktest"
)

func TestRemarksOfBrokersHaveIDs(t *testing.T) {
	v, user := visit(t, Options{}, skylarktest.WithCredentials("root", "secret")), basic("root:secret")
	v.expect(200, `user/create {"user":"ann","password":"sesame"}`, user)
	f := func(status int, request, id string, args ...string) {
		t.Helper()
		var e envelope
		require.NoError(t, json.Unmarshal(v.expect(status, request, user).Body.Bytes(), &e))
		found := map[string][]string{}
		var follow func(text string) // as the page does
		follow = func(text string) {
			p := e.Phrases[text]
			found[p.ID] = p.Args
			for _, arg := range p.Args {
				follow(arg)
			}
		}
		follow(e.Error)
		assert.Equal(t, args, found[id], "%s: %v", e.Error, e.Phrases)
	}
	f(403, `policy/set {"user":"ann","resource":"Topic:*","actions":["a: b"]}`, "the {} is {}, not one of {}",
		"action", `"a: b"`, "Pub, Sub, Create, Update, Delete, Get, List, All")
	f(400, `topic/create {"topic":"T","attributes":{"queue.typ":"x"}}`, "; did you mean {}?", "queue.type")
	f(400, `topic/create {"topic":"T","attributes":{"a: b":"x"}}`, "unsupported key: {}{}", "a: b", "")
	f(400, "message/list?topic=T&where=a='b:+c", "string {} is not closed", "'b: c")
	f(400, "message/list?topic=T&where=a=1+b", "the condition is wrong at position {} ({}): {}",
		"5", "a=1 ▸b", "expected AND, OR or the end")
	f(400, `config/set {"key":"deleteWhen","value":"99"}`, "{} is not an hour from 00 to 23", `"99"`)
	f(400, `config/set {"key":"namesrvAddr","value":"mq"}`, "{} is not host:port", `"mq"`)
	f(400, `config/set {"key":"listenPort","value":"-1"}`, "want a whole number from {} to {}", "0", "65535")
	f(400, `apply {"manifest":"settings: [{name: networkAddrs, value: a=b}]"}`, "{} is not host:port", `"b"`)
	f(400, `apply {"manifest":"settings: [{name: networkAddr, value: a}]"}`, "; did you mean {}?", "networkAddrs")
	f(400, `apply {"manifest":"topics: [{nam: a}]"}`, "; did you mean {}?", "name")
	f(400, `apply {"manifest":"topics:\n\t- name: a"}`, "; line {} has a tab; indent with spaces", "2")
	f(400, "topic/list?limi=1", "; did you mean {}?", "limit")
	f(404, "topic/lisst", "; did you mean {}?", apiPrefix+"topic/list")
	for _, kind := range []string{"topic", "group"} {
		f(400, kind+`/create {"`+kind+`":"a: b"}`, "The specified "+kind+": {}, contains illegal characters, allowing only {}",
			"a: b", "^[%|a-zA-Z0-9_-]+$")
	}
	require.Contains(t, v.expect(200, `config/set {"key":"flushDiskType","value":"SYNC_FLUSH"}`, user).Body.String(),
		`"id":"not kept over a restart, because {}: {}"`)
	user = basic("ann:sesame")
	f(403, "topic/list", "User:{} has no permission to access {} from {}, {}.",
		"ann", "Topic:*", "127.0.0.1", "no matched policies")
}

// serverTexts returns the message ids in the source under dirs, and all its texts.
func serverTexts(t *testing.T, dirs string) (ids, texts map[string]bool) {
	ids, texts = map[string]bool{}, map[string]bool{}
	keepsID := regexp.MustCompile(`^(wording|ids)\.|\b(New|[iI]nvalid|notFound|conflict|reply|refuse|error|phrase|text|warn)f$|` +
		`^(p|lx)\.fail$|^failuref$|\.Phrases\.Sprintf$`)
	visit := func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok && keepsID.MatchString(types.ExprString(call.Fun)) {
			for _, arg := range call.Args {
				ids[template(arg, func(ast.Expr) {})] = true
			}
		} else if rule, ok := n.(*ast.CompositeLit); ok && rule.Type != nil && types.ExprString(rule.Type) == "nameRule" {
			ids[template(rule.Elts[0], func(ast.Expr) {})] = true
		}
		return true
	}
	for dir := range strings.FieldsSeq(dirs) {
		require.NoError(t, filepath.WalkDir("../../../"+dir, func(file string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(file, ".go") && !strings.Contains(file, "test") {
				tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
				require.NoError(t, err)
				ast.Inspect(tree, visit)
				eachTemplate(tree, func(text string) { texts[text] = true })
			}
			return err
		}))
	}
	return ids, texts
}

func TestEveryTranslatedRemarkIsAnID(t *testing.T) {
	ids, texts := serverTexts(t,
		"broker client codec config controller filter internal namesrv reactor store tool/internal/console")
	spellsOutAnArgument := func(key string) bool { // see lookUp in i18n.js
		for id := range ids {
			for at := range id {
				if after, ok := strings.CutPrefix(id[at:], "{}"); ok && strings.HasPrefix(key, id[:at]) {
					if arg, ok := strings.CutSuffix(key[at:], after); ok && texts[arg] && !strings.Contains(arg, "{}") {
						return true
					}
				}
			}
		}
		return false
	}
	_, vague, ok := strings.Cut(script(t, "zh-server.js"), "// Ids of brokers")
	require.True(t, ok)
	entries := regexp.MustCompile(`(?m)^  "(.*)": '.*',$`).FindAllStringSubmatch(script(t, "zh-remarks.js")+vague, -1)
	require.NotEmpty(t, entries)
	for _, m := range entries {
		if key := strings.ReplaceAll(m[1], `\"`, `"`); !ids[key] && (!texts[key] || strings.Contains(key, "{}")) &&
			!spellsOutAnArgument(key) {
			t.Errorf(`no text has the id %q; update its entry, or end the line with "// matched only"`, key)
		}
	}
}

// Without a translation, the page shows an English sentence around Chinese arguments.
func TestIDsWithArgumentsHaveTranslations(t *testing.T) {
	ids, _ := serverTexts(t, "broker client codec config controller filter internal/shared store")
	delete(ids, "{} of {}") // its entry spells out errNoMaster
	known := script(t, "zh-server.js") + script(t, "zh-remarks.js")
	for id := range ids {
		if strings.Contains(id, "{}") && prose.MatchString(id) && !strings.Contains(known, strconv.Quote(id)+":") {
			t.Errorf("zh-server.js lacks %q", id)
		}
	}
}
