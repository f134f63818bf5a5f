package lint

import (
	"go/ast"
	"go/parser"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// storeParts tell which other parts each package below store/internal may import.
var storeParts = map[string]string{
	"base":       "",
	"testutil":   "base",
	"mapped":     "base",
	"record":     "base",
	"checkpoint": "base",
	"retention":  "base mapped",
	"commitlog":  "base mapped record checkpoint",
	"usage":      "base record commitlog",
	"index":      "base mapped record checkpoint commitlog",
	"queue":      "base mapped record checkpoint commitlog",
	"queuefile":  "base mapped queue",
	"queuekv":    "base mapped queue",
	"queuetable": "base mapped record checkpoint commitlog queue",
	"archive":    "base mapped record commitlog queue queuefile",
	"recovery":   "base mapped record checkpoint commitlog queue queuefile queuekv index",
}

func TestStoreImports(t *testing.T) {
	const parts = "skylark/store/internal/"
	for _, p := range packages(t) {
		part, ok := strings.CutPrefix(p.ImportPath, parts)
		for _, imported := range p.Imports {
			if ok && within(imported, "skylark/store") &&
				!slices.Contains(strings.Fields(storeParts[part]), strings.TrimPrefix(imported, parts)) {
				t.Errorf("%s imports %s; it may import %q", p.ImportPath, imported, storeParts[part])
			}
		}
	}
}

// mentionsSync reports whether an expression names anything of sync or sync/atomic, outside the fields of a struct.
func mentionsSync(e ast.Expr) (found bool) {
	if e == nil {
		return false
	}
	ast.Inspect(e, func(n ast.Node) bool {
		pkg, _ := selector(n)
		found = found || pkg == "sync" || pkg == "atomic"
		_, isStruct := n.(*ast.StructType)
		return !isStruct
	})
	return found
}

// exposedSync lists the names by which a declaration hands a lock or an atomic to other packages.
func exposedSync(n ast.Node) (exposed []string) {
	check := func(names []*ast.Ident, e ast.Expr) {
		if len(names) == 0 && mentionsSync(e) {
			exposed = append(exposed, "an embedded type")
		}
		f, isFunc := e.(*ast.FuncType)
		for _, name := range names {
			unlocks := isFunc && f.Params.NumFields() == 0 && strings.Contains(name.Name, "Unlock")
			if name.IsExported() && (unlocks || mentionsSync(e)) {
				exposed = append(exposed, name.Name)
			}
		}
	}
	var members []*ast.Field
	switch n := n.(type) {
	case *ast.StructType:
		members = n.Fields.List
	case *ast.InterfaceType:
		members = n.Methods.List
	case *ast.FuncDecl:
		check([]*ast.Ident{n.Name}, n.Type)
	case *ast.ValueSpec:
		for _, e := range append([]ast.Expr{n.Type}, n.Values...) {
			check(n.Names, e)
		}
	}
	for _, m := range members {
		check(m.Names, m.Type)
	}
	return exposed
}

func TestStoreKeepsLocksPrivate(t *testing.T) {
	for part := range storeParts {
		inspectDir(t, "store/internal/"+part, func(file string, n ast.Node) {
			for _, name := range exposedSync(n) {
				t.Errorf("%s: %s exposes a lock or an atomic; give its owner a method for the operation", file, name)
			}
		})
	}
}

func TestExposedSync(t *testing.T) {
	for source, want := range map[string]int{
		"struct{ a, B atomic.Int64; C []*atomic.Pointer[T]; *sync.Mutex }": 3,
		"interface{ sync.Locker; Unlock(); Version() *atomic.Uint64 }":     3,
		"struct{ mu sync.Mutex; N int; S struct{ n atomic.Int64 } }":       0,
	} {
		e, err := parser.ParseExpr(source)
		require.NoError(t, err)
		require.Len(t, exposedSync(e), want, source)
	}
}
