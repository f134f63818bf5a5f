package lint

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// Sizes of style: a file that outgrows them wants to be two.
const (
	maxFileLines     = 800
	maxTestFileLines = 1200
	maxFunctionLines = 70
	maxLineColumns   = 125 // style says 110; comments are wrapped at 120 bytes in places
)

// root is the module's directory.
func root(t *testing.T) string {
	dir, err := filepath.Abs("../..")
	require.NoError(t, err)
	return dir
}

// sources are the Go files of the module, generated and foreign ones left out.
func sources(t *testing.T) (files []string) {
	r := root(t)
	require.NoError(t, filepath.WalkDir(r, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || path != r && strings.HasPrefix(d.Name(), ".")) {
			return filepath.SkipDir
		}
		if d.IsDir() && path != r {
			if _, err := os.Stat(filepath.Join(path, "go.mod")); err == nil {
				return filepath.SkipDir // a module of its own
			}
		}
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, ".pb.go") {
			files = append(files, path)
		}
		return nil
	}))
	return files
}

type listed struct {
	ImportPath string
	Imports    []string
	Doc        string
	Name       string
	GoFiles    []string
}

// The tests share what they have listed and parsed, so none of them may change it or be parallel.
var (
	allPackages []listed
	trees       = map[string]*ast.File{}
	positions   = token.NewFileSet() // of trees
)

// parse returns the syntax of a file.
func parse(t *testing.T, file string) *ast.File {
	if trees[file] == nil {
		tree, err := parser.ParseFile(positions, file, nil, 0)
		require.NoError(t, err)
		trees[file] = tree
	}
	return trees[file]
}

func packages(t *testing.T) []listed {
	if allPackages == nil {
		allPackages = listPackages(t)
	}
	return allPackages
}

func listPackages(t *testing.T) (out []listed) {
	cmd := exec.Command("go", "list", "-tags=iouring,interop", "-json=ImportPath,Imports,Doc,Name,GoFiles", "./...")
	cmd.Dir, cmd.Env = root(t), append(os.Environ(), "GOOS=linux")
	sources(t) // go test repeats a test only if it has looked at what changed
	data, err := cmd.Output()
	require.NoError(t, err)
	dec := json.NewDecoder(bytes.NewReader(data))
	for dec.More() {
		var p listed
		require.NoError(t, dec.Decode(&p))
		out = append(out, p)
	}
	require.NotEmpty(t, out)
	return out
}

func within(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }

func TestPackageComments(t *testing.T) {
	for _, p := range packages(t) {
		if p.Doc == "" && len(p.GoFiles) > 0 {
			t.Errorf("%s has no package comment", p.ImportPath)
		}
	}
}

func TestFileAndLineLengths(t *testing.T) {
	for _, file := range sources(t) {
		f, err := os.Open(file)
		require.NoError(t, err)
		limit := maxFileLines
		if strings.HasSuffix(file, "_test.go") {
			limit = maxTestFileLines
		}
		n := 0
		for s := bufio.NewScanner(f); s.Scan(); {
			n++
			if w := utf8.RuneCountInString(s.Text()); w > maxLineColumns && !strings.Contains(s.Text(), "`") {
				t.Errorf("%s:%d: %d columns, at most %d", rel(t, file), n, w, maxLineColumns)
			}
		}
		require.NoError(t, f.Close())
		if n > limit {
			t.Errorf("%s: %d lines, at most %d", rel(t, file), n, limit)
		}
	}
}

func rel(t *testing.T, file string) string {
	r, err := filepath.Rel(root(t), file)
	require.NoError(t, err)
	return r
}

func TestFunctionsAndCalls(t *testing.T) {
	for _, file := range sources(t) {
		tree := parse(t, file)
		test := strings.HasSuffix(file, "_test.go")
		for _, d := range tree.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || test {
				continue
			}
			lines := positions.Position(fn.End()).Line - positions.Position(fn.Pos()).Line + 1
			if lines > maxFunctionLines {
				t.Errorf("%s: func %s has %d lines, at most %d", rel(t, file), fn.Name.Name, lines, maxFunctionLines)
			}
		}
		for _, problem := range bannedCalls(rel(t, file), tree, positions) {
			t.Error(problem)
		}
	}
}

// bannedCalls finds file access of the store past the seam.
func bannedCalls(file string, tree *ast.File, fset *token.FileSet) (problems []string) {
	if strings.HasSuffix(file, "_test.go") || !strings.HasPrefix(file, "store/") {
		return nil
	}
	ast.Inspect(tree, func(n ast.Node) bool {
		if pkg, name := selector(n); pkg == "os" && name != "Getpid" {
			problems = append(problems, fmt.Sprintf("%s:%d: os.%s in store: files go through internal/vfs", file,
				fset.Position(n.Pos()).Line, name))
		}
		return true
	})
	return problems
}

// selector is the package and the name of pkg.Name; empty for anything else.
func selector(n ast.Node) (pkg, name string) {
	sel, ok := n.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	id, ok := sel.X.(*ast.Ident)
	if !ok || id.Obj != nil { // a variable of that name
		return "", ""
	}
	return id.Name, sel.Sel.Name
}
