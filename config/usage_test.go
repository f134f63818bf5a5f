package config

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fieldRead is one place where the program reads a struct field.
type fieldRead struct {
	pkg  string
	into *types.Var // the field that the value is stored in; nil if it is used otherwise
}

// program holds the type-checked packages of the command and their reads of fields.
type program struct {
	packages map[string]*types.Package
	compiled types.Importer
	reads    map[*types.Var][]fieldRead
}

func (p *program) Import(path string) (*types.Package, error) {
	if pkg := p.packages[path]; pkg != nil {
		return pkg, nil
	}
	return p.compiled.Import(path)
}

type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

func goList(t *testing.T, args ...string) (list []listedPackage) {
	out, err := exec.Command("go", append([]string{"list", "-json=ImportPath,Dir,Export,GoFiles"}, args...)...).Output()
	require.NoError(t, err)
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p listedPackage
		require.NoError(t, dec.Decode(&p))
		list = append(list, p)
	}
	return list
}

func loadProgram(t *testing.T) *program {
	var own []listedPackage
	args := []string{"-export"}
	for _, l := range goList(t, "-deps", "skylark/cmd/skylark") {
		if strings.HasPrefix(l.ImportPath, "skylark/") {
			own = append(own, l)
		} else {
			args = append(args, l.ImportPath)
		}
	}
	exports := map[string]string{}
	for _, l := range goList(t, args...) {
		exports[l.ImportPath] = l.Export
	}
	fset := token.NewFileSet()
	p := &program{packages: map[string]*types.Package{}, reads: map[*types.Var][]fieldRead{},
		compiled: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	for _, l := range own {
		var files []*ast.File
		for _, name := range l.GoFiles {
			f, err := parser.ParseFile(fset, filepath.Join(l.Dir, name), nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			files = append(files, f)
		}
		info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
		pkg, err := (&types.Config{Importer: p}).Check(l.ImportPath, fset, files, info)
		require.NoError(t, err)
		p.packages[l.ImportPath] = pkg
		for _, f := range files {
			p.findReads(info, f, fieldRead{pkg: l.ImportPath})
		}
	}
	return p
}

// findReads records the reads below root. Filling in defaults and validating do not count as reads.
func (p *program) findReads(info *types.Info, root ast.Node, at fieldRead) {
	fieldOf := func(e ast.Expr) *types.Var {
		if sel, ok := e.(*ast.SelectorExpr); ok {
			e = sel.Sel
		}
		id, _ := e.(*ast.Ident)
		if v, ok := info.Uses[id].(*types.Var); ok && v.IsField() {
			return v.Origin()
		}
		return nil
	}
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			name := strings.ToLower(n.Name.Name)
			return !strings.HasSuffix(name, "defaults") && name != "validate"
		case *ast.KeyValueExpr:
			if into := fieldOf(n.Key); into != nil {
				p.findReads(info, n.Value, fieldRead{at.pkg, into})
				return false
			}
		case *ast.AssignStmt:
			if len(n.Lhs) == len(n.Rhs) && fieldOf(n.Lhs[0]) != nil {
				for i := range n.Lhs {
					p.findReads(info, n.Rhs[i], fieldRead{at.pkg, fieldOf(n.Lhs[i])})
				}
				return false
			}
		case *ast.SelectorExpr:
			if v := fieldOf(n); v != nil {
				p.reads[v] = append(p.reads[v], at)
			}
		}
		return true
	})
}

// used reports whether a value that was read ends anywhere but in fields that nobody reads.
func (p *program) used(r fieldRead, seen map[*types.Var]bool) bool {
	if r.into == nil {
		return true
	}
	if path := r.into.Pkg().Path(); p.packages[path] == nil || strings.HasPrefix(path, "skylark/codec") {
		return true // read by a library or by an encoder
	}
	if seen[r.into] {
		return false
	}
	seen[r.into] = true
	return slices.ContainsFunc(p.reads[r.into], func(next fieldRead) bool { return p.used(next, seen) })
}

// A key is declared to work in a server exactly if that server's code uses its value.
func TestDeclarationsMatchTheCode(t *testing.T) {
	p := loadProgram(t)
	readElsewhere := []string{"dLegerPeers", "storePathDLedgerCommitLog"} // by this package and by package dledger
	for name, set := range allSets() {
		used := map[string]bool{"tls.config.file": true} // by LoadSources
		for _, obj := range set.next {
			server := name
			if _, ok := obj.(*ControllerConfig); ok {
				server = "controller"
			}
			typ := p.packages["skylark/config"].Scope().Lookup(reflect.TypeOf(obj).Elem().Name()).Type()
			for _, f := range schemaOf(obj).fields {
				reads := p.reads[typ.Underlying().(*types.Struct).Field(f.index)]
				used[f.key] = used[f.key] || slices.ContainsFunc(reads, func(r fieldRead) bool {
					// The command reads these two only to set up a standalone system.
					byCommand := r.pkg == "skylark/tool/internal/serve" && f.key != "listenPort" && f.key != "advertiseAddr"
					byServer := strings.HasPrefix(r.pkg, "skylark/"+server) || r.pkg == "skylark/internal/shared/servertls" ||
						r.pkg == "skylark/internal/shared/netconf" ||
						r.pkg == "skylark/internal/shared/access" && (server == "broker" || server == "proxy") ||
						server == "broker" && r.pkg == "skylark/internal/shared/storeconf"
					return (byCommand || byServer) && p.used(r, map[*types.Var]bool{})
				})
			}
		}
		exporter := p.packages["skylark/config"].Scope().Lookup("MetricsConfig").Type().Underlying().(*types.Struct)
		for _, f := range schemaOf(set.Metrics()).fields { // Set.Metrics copies these by key
			used[f.key] = slices.ContainsFunc(p.reads[exporter.Field(f.index)], func(r fieldRead) bool {
				return r.pkg != "skylark/config"
			})
		}
		if name == "broker" { // by Set.Tiered and Set.Check
			used["tieredStorageLevel"], used["tieredBackendServiceProvider"], used["messageStorePlugIn"] = true, true, true
		}
		if name == "proxy" {
			maps.Copy(used, map[string]bool{
				"tlsTestModeEnable": true, "tlsCertPath": true, "tlsKeyPath": true, "tlsKeyPassword": true, // copied to tls.*
				// Package access uses these only in a broker.
				"authConfigPath": false, "initAuthenticationUser": false, "migrateAuthFromV1Enabled": false,
				"userMaxSendRate": false, "userMaxSendBytes": false,
			})
		}
		for key, isUsed := range used {
			if declaredToWork := declared(key, set.server).effect == works; isUsed != declaredToWork &&
				!slices.Contains(readElsewhere, key) {
				t.Errorf("%s: %s: used by the code: %v; works according to support.go: %v", name, key, isUsed, declaredToWork)
			}
		}
	}
}
