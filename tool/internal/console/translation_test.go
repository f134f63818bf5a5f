package console

import (
	"go/ast"
	"go/parser"
	"go/token"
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
	formatVerb = regexp.MustCompile(`%(\[\d\])?[-+#.*\d]*[dfqsvwx]`)
	prose      = regexp.MustCompile(`(^|[ (])[A-Za-z]{2,}[,:;]? | [a-z]{2,}($|[.,;)])`)
	// untranslated matches the files whose texts reach only the command line.
	untranslated = regexp.MustCompile(`(_test|catalog|drain|controllers|/console|/api|/guard|broker_\w+)\.go$`)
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

func TestEveryTextOfTheServerHasATranslation(t *testing.T) {
	known := strings.ReplaceAll(script(t, "zh-server.js")+script(t, "zh.js")+script(t, "pages/story.js"), `\'`, "'")
	own, _ := filepath.Glob("*.go")
	files, _ := filepath.Glob("../../../internal/ops/*.go")
	require.NotEmpty(t, files)
	for _, file := range append(files, own...) {
		if untranslated.MatchString("/" + file) {
			continue
		}
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		require.NoError(t, err)
		eachTemplate(tree, func(text string) {
			if prose.MatchString(text) && !strings.HasPrefix(text, "BUG") && !strings.Contains(known, strconv.Quote(text)+":") &&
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
