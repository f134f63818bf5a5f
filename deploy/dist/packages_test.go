package main

import (
	"path"
	"strings"
	"testing"

	"github.com/goreleaser/nfpm/v2/files"
)

// Unlike dpkg, rpm removes only the directories that a package lists.
func TestPackageOwnsItsDirectories(t *testing.T) {
	t.Chdir("../..")
	all, err := release{work: t.TempDir()}.contents()
	if err != nil {
		t.Fatal(err)
	}
	owned := map[string]bool{}
	for _, c := range all {
		if c.Type == files.TypeDir {
			owned[c.Destination] = true
		}
	}
	for _, c := range all {
		// A destination that ends with a slash is a directory for several files, and Dir keeps it.
		for dir := path.Dir(c.Destination); strings.Contains(dir, "/skylark"); dir = path.Dir(dir) {
			if !owned[dir] {
				t.Errorf("the package puts %s into %s, which it does not own", c.Source, dir)
			}
		}
	}
}
