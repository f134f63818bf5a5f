package lint

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/generated"
)

// publicPackages loads the packages that other modules can import, as they are on Linux.
func publicPackages(t *testing.T) (public []*types.Package) {
	cmd := exec.Command("go", "list", "-tags=iouring", "-export", "-f={{.ImportPath}} {{.Export}}")
	cmd.Dir, cmd.Env, cmd.Stderr = root(t), append(os.Environ(), "GOOS=linux"), t.Output()
	for _, p := range packages(t) {
		if p.Name != "main" && len(p.GoFiles) > 0 && !strings.Contains(p.ImportPath, "/internal/") {
			cmd.Args = append(cmd.Args, p.ImportPath)
		}
	}
	out, err := cmd.Output()
	require.NoError(t, err)
	for line := range strings.Lines(string(out)) {
		path, export, _ := strings.Cut(strings.TrimSpace(line), " ")
		open := func(string) (io.ReadCloser, error) { return os.Open(export) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		require.NoError(t, err)
		public = append(public, pkg)
	}
	return public
}

// members returns the fields and methods of a type, with those that an alias or an embedded type brings along.
func members(t types.Type) (names []string) {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for f := range s.Fields() {
			if names = append(names, f.Name()); f.Embedded() {
				names = append(names, members(f.Type())...)
			}
		}
	}
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for m := range types.NewMethodSet(t).Methods() {
		names = append(names, m.Obj().Name())
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !token.IsExported(name) })
}

// A released name can never be taken back, so none is exported by accident.
func TestExportedNamesAreListed(t *testing.T) {
	var list strings.Builder
	for _, pkg := range publicPackages(t) {
		for _, name := range pkg.Scope().Names() {
			if obj := pkg.Scope().Lookup(name); obj.Exported() {
				words := []string{strings.TrimPrefix(pkg.Path(), "skylark/") + "." + name}
				if _, ok := obj.(*types.TypeName); ok {
					words = append(words, members(obj.Type())...)
				}
				fmt.Fprintln(&list, strings.Join(words, " "))
			}
		}
	}
	generated.Check(t, "../promises/api.txt", list.String(), "make api")
}
