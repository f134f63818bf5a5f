package lint

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// floors are the levels of the tree, lowest first. A package is on the floor of its longest directory here, and may import
// from its own floor and from lower ones. Tests may import anything.
var floors = []struct{ name, dirs string }{
	{"leaves", "codec internal"},
	{"libraries", "zerocopy filter config reactor client store ha internal/socket"},
	{"shared parts", "internal/shared"},
	{"servers", "broker namesrv controller proxy standalone"},
	{"tools", "tool admin internal/ops internal/cmdline"},
	{"test kit", "internal/testkit skylarktest reactor/reactortest store/storetest " +
		"broker/internal/servicetest broker/internal/brokertest"},
	{"programs", "bench cmd examples test"},
}

// peers are the libraries and servers that a library or server may import. So store and reactor meet only through
// zerocopy.Segments, and brokers, name servers and controllers only over the wire.
var peers = map[string]string{
	"zerocopy":            "",
	"filter":              "",
	"config":              "",
	"config/update":       "config reactor",
	"reactor":             "zerocopy",
	"client":              "reactor",
	"store":               "zerocopy",
	"ha":                  "store client reactor zerocopy internal/socket",
	"internal/socket":     "reactor zerocopy",
	"namesrv":             "config reactor client",
	"controller":          "config reactor client",
	"controller/replicas": "",
	"controller/wal":      "",
	"controller/node":     "controller/replicas controller/wal",
	"broker":              "zerocopy filter config reactor client store ha proxy",
	"proxy":               "config reactor client internal/socket broker/group broker/pop",
}

// floorOf returns -1 for a package that has no floor.
func floorOf(pkg string) int {
	floor, longest := -1, 0
	for i, f := range floors {
		for dir := range strings.FieldsSeq(f.dirs) {
			if within(pkg, dir) && len(dir) > longest {
				floor, longest = i, len(dir)
			}
		}
	}
	return floor
}

func mayImport(pkg, imported string) bool {
	switch to := floorOf(imported); {
	case to < 0, to > floorOf(pkg), within(pkg, "cmd") && floors[to].name == "test kit":
		return false
	case floors[to].name != "libraries" && floors[to].name != "servers":
		return true
	}
	owner := ""
	for dir := range peers {
		if within(pkg, dir) && len(dir) > len(owner) && floorOf(dir) == floorOf(pkg) {
			owner = dir
		}
	}
	return owner == "" || slices.ContainsFunc(append(strings.Fields(peers[owner]), owner), func(dir string) bool {
		return within(imported, dir)
	})
}

func TestImports(t *testing.T) {
	for _, p := range packages(t) {
		pkg := strings.TrimPrefix(p.ImportPath, "skylark/")
		require.GreaterOrEqual(t, floorOf(pkg), 0, "%s is missing from floors", pkg)
		for _, imported := range p.Imports {
			if strings.Contains(imported, "giouring") && !within(pkg, "reactor/uring") {
				t.Errorf("%s imports giouring: only reactor/uring may, everything else links without its flag", pkg)
			}
			if own, ok := strings.CutPrefix(imported, "skylark/"); ok && !mayImport(pkg, own) {
				t.Errorf("%s, one of the %s, may not import %s", pkg, floors[floorOf(pkg)].name, own)
			}
		}
	}
}

func TestFloorsRefuseImports(t *testing.T) {
	for pkg, imported := range map[string]string{
		"internal/vfs":           "config",
		"store/timer":            "reactor",
		"reactor":                "internal/shared/reqtable",
		"internal/shared/access": "proxy",
		"broker/internal/manage": "internal/ops",
		"broker":                 "namesrv",
		"controller/wal":         "controller",
		"tool/internal/cli":      "internal/testkit/testcert",
		"cmd/skylark":            "skylarktest",
	} {
		require.False(t, mayImport(pkg, imported), "%s imports %s", pkg, imported)
	}
}
