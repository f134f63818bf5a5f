package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// brokerLayers orders the packages under broker/internal. Each may import only those of earlier layers.
var brokerLayers = [][]string{
	{"msgprop", "history", "refusal", "tasks", "local", "tablefile", "state", "stale", "roster", "waiting"},
	{"durable", "retries", "passedover", "resets", "registry", "horizon"},
	{"backfill", "clients", "delivery", "escape", "lite", "newqueues", "polling", "static"},
	{"produce", "consume", "mirror", "retire"},
	{"receive", "admit"},
	{"manage", "retention", "cluster"},
	{"remoting", "collect"},
	{"localproxy"},
	{"inside"},
	{"servicetest"},
}

// brokerServices are the packages that must not know a wire protocol.
var brokerServices = []string{"produce", "consume", "receive", "manage", "clients", "lite", "retention"}

// Only the test harness imports the root from below, so no part can hold a *Broker.
func TestBrokerImportsPointOneWay(t *testing.T) {
	const internal = "skylark/broker/internal/"
	layer := func(path string) int {
		return slices.IndexFunc(brokerLayers, func(names []string) bool {
			return slices.Contains(names, strings.TrimPrefix(path, internal))
		})
	}
	for _, p := range packages(t) {
		if !strings.HasPrefix(p.ImportPath, "skylark/broker/") || p.ImportPath == internal+"brokertest" {
			continue
		}
		if strings.HasPrefix(p.ImportPath, internal) && layer(p.ImportPath) < 0 {
			t.Errorf("%s is missing from brokerLayers", p.ImportPath)
		}
		for _, imp := range p.Imports {
			// The state tables are in no layer, and may use only msgprop.
			upward := strings.HasPrefix(imp, internal) && imp != internal+"msgprop" && layer(imp) >= layer(p.ImportPath)
			if upward || imp == "skylark/broker" {
				t.Errorf("%s imports %s, which is not below it", p.ImportPath, imp)
			}
		}
	}
}

func inspectDir(t *testing.T, dir string, visit func(file string, n ast.Node)) {
	files, err := filepath.Glob(filepath.Join(root(t), dir, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, files, dir)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
		require.NoError(t, err)
		name := rel(t, file)
		for n := range ast.Preorder(tree) {
			visit(name, n)
		}
	}
}

func TestBrokerServicesKnowNoProtocol(t *testing.T) {
	wire := []string{"codec.Command", "codec.Frame", "codec.NewRequest", "codec.NewResponse", "reactor.Outbox"}
	for _, service := range brokerServices {
		inspectDir(t, "broker/internal/"+service, func(file string, n ast.Node) {
			pkg, name := selector(n)
			if pkg == "rpc" || pkg == "reqtable" || pkg == "client" || slices.Contains(wire, pkg+"."+name) {
				t.Errorf("%s uses %s.%s, which belongs in an adapter", file, pkg, name)
			}
		})
	}
}

func TestNoTypeHoldsTheBroker(t *testing.T) {
	inspectDir(t, "broker", func(file string, n ast.Node) {
		if s, ok := n.(*ast.StructType); ok {
			for _, f := range s.Fields.List {
				if types.ExprString(f.Type) == "*Broker" {
					t.Errorf("%s: a struct holds *Broker; give it the parts that it needs", file)
				}
			}
		}
	})
}
