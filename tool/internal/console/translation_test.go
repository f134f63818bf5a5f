package console

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/ops"
)

var (
	formatVerb = regexp.MustCompile(`%(\[\d\])?[-+#.*\d]*[dfqsvwxgU]`)
	prose      = regexp.MustCompile(`(^|[ (])[A-Za-z]{2,}[,:;]? | [a-z]{2,}($|[.,;)])`)
	// joint matches an id without words whose punctuation differs in Chinese.
	joint          = regexp.MustCompile(`\{\}[:;] \{\}`)
	commandOrRoute = regexp.MustCompile(`^(skylark admin|GET|POST) `)
	// untranslated matches the files whose texts reach only the command line.
	untranslated = regexp.MustCompile(`(catalog|drain|controllers|/console|/api|/guard|broker_\w+)\.go$`)
)

// template returns the text of a sum of strings, with {} for each verb and operand.
func template(e ast.Expr, operand func(ast.Expr)) string {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return template(sum.X, operand) + template(sum.Y, operand)
	} else if lit, ok := e.(*ast.BasicLit); ok && lit.Kind == token.STRING {
		text, _ := strconv.Unquote(lit.Value)
		return strings.ReplaceAll(formatVerb.ReplaceAllString(text, "{}"), "%%", "%")
	}
	operand(e)
	return "{}"
}

func eachTemplate(root ast.Node, visit func(string)) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			return false
		case *ast.CallExpr: // these match or log
			f, ok := n.Fun.(*ast.SelectorExpr)
			return !ok || !slices.Contains([]string{"Contains", "HasPrefix", "MustCompile", "Info"}, f.Sel.Name)
		case *ast.BasicLit:
			visit(template(n, func(ast.Expr) {}))
		case *ast.BinaryExpr:
			if n.Op == token.ADD {
				visit(template(n, func(e ast.Expr) { eachTemplate(e, visit) }))
			}
			return n.Op != token.ADD && n.Op != token.EQL
		}
		return true
	})
}

func script(t *testing.T, name string) string {
	text, err := embedded.ReadFile("web/" + name)
	require.NoError(t, err)
	return string(text)
}

// sources parses this package and ops, without their tests.
func sources(t *testing.T) map[string]*ast.File {
	own, _ := filepath.Glob("*.go")
	files, _ := filepath.Glob("../../../internal/ops/*.go")
	require.NotEmpty(t, files)
	trees := map[string]*ast.File{}
	for _, file := range append(files, own...) {
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if require.NoError(t, err); !strings.HasSuffix(file, "_test.go") {
			trees[file] = tree
		}
	}
	return trees
}

// The page cannot translate a text that is put together with + or by package fmt.
func TestEveryTextOfTheServerHasAnID(t *testing.T) {
	unseen := regexp.MustCompile(`^panic$|\.(HasPrefix|Waiting|waitsFor)$`) // the last two report to the command line
	for file, tree := range sources(t) {
		check := func(text string) {
			if (prose.MatchString(text) || text == "{}; {}") && !commandOrRoute.MatchString(text) {
				t.Errorf("%s: %q has no id; use textf, phrasef or errorf", file, text)
			}
		}
		ast.Inspect(tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CallExpr:
				name := types.ExprString(n.Fun)
				if name == "fmt.Errorf" && filepath.Base(file) != "phrase.go" {
					t.Errorf("%s: %s has no id; use errorf", file, types.ExprString(n))
				} else if strings.HasPrefix(name, "fmt.") {
					eachTemplate(n, check)
				}
				return !unseen.MatchString(name)
			case *ast.AssignStmt:
				if n.Tok == token.ADD_ASSIGN {
					eachTemplate(n.Rhs[0], func(text string) { check("{}" + text) })
				}
			case *ast.BinaryExpr:
				variable := false
				if text := template(n, func(ast.Expr) { variable = true }); variable {
					check(text)
				}
			}
			return true
		})
	}
}

func TestRefusalsHaveIDs(t *testing.T) {
	v := visit(t, Options{})
	require.Contains(t, v.expect(405, "topic/create").Body.String(), `"id":"{} takes {}"`)
	require.Contains(t, v.expect(400, "topic/list?limit=x").Body.String(), `"id":"want a whole number of at most {} bits"`)
	require.Contains(t, v.expect(403, "topic/list", "Host: other").Body.String(), `"id":"the host name {} is not in`)
}

func TestEveryTextOfTheServerHasATranslation(t *testing.T) {
	known := strings.ReplaceAll(script(t, "zh-server.js")+script(t, "zh-remarks.js")+script(t, "zh.js")+
		script(t, "pages/story.js"), `\'`, "'")
	for file, tree := range sources(t) {
		if untranslated.MatchString("/" + file) {
			continue
		}
		eachTemplate(tree, func(text string) {
			worded := prose.MatchString(text) || joint.MatchString(text)
			if worded && !strings.HasPrefix(text, "BUG") && !strings.Contains(known, strconv.Quote(text)+":") &&
				!strings.Contains(known, "'"+text+"':") {
				t.Errorf("%s: zh-server.js lacks %q", file, text)
			}
		})
	}
}

func TestEverySettingHasATranslation(t *testing.T) {
	known := script(t, "zh-keys.js")
	for _, key := range ops.SettingNames() {
		require.True(t, strings.Contains(known, "'"+key+"':"), "zh-keys.js lacks %s", key)
	}
}
