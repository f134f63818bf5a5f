package lint

import (
	"slices"
	"strings"
	"testing"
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
	"index":      "base mapped record checkpoint commitlog",
	"queue":      "base mapped record checkpoint commitlog",
	"queuefile":  "base mapped queue",
	"queuekv":    "base mapped queue",
	"queuetable": "base mapped record checkpoint commitlog queue",
	"archive":    "base record commitlog queue queuefile",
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
