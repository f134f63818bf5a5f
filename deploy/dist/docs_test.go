package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/blakesmith/ar"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// unpack returns the files of a .tar.gz by their paths.
func unpack(t *testing.T, r io.Reader) map[string]string {
	zipped, err := gzip.NewReader(r)
	check(t, err)
	all := map[string]string{}
	for entries := tar.NewReader(zipped); ; {
		h, err := entries.Next()
		if err == io.EOF {
			return all
		}
		check(t, err)
		content, err := io.ReadAll(entries)
		check(t, err)
		all[path.Clean(h.Name)] = string(content)
	}
}

// The rpm has the same contents as the deb. test/lint checks the anchors, which installing does not change.
func TestInstalledLinksLeadSomewhere(t *testing.T) {
	t.Chdir("../..")
	r := release{version: "1.2.3", os: "linux", arch: "amd64", work: t.TempDir()}
	check(t, os.WriteFile(r.binary(), nil, 0o755))
	f := func(files map[string]string, index string) {
		t.Helper()
		if !strings.Contains(files[index], "[Quick start](") {
			t.Errorf("%s does not link to the README", index)
		}
		for name, text := range files {
			if path.Ext(name) != ".md" {
				continue
			}
			for _, link := range regexp.MustCompile(`\]\(([^):#]+)[#)]`).FindAllStringSubmatch(text, -1) {
				if _, ok := files[path.Join(path.Dir(name), link[1])]; !ok {
					t.Errorf("%s links to %s, which is not installed", name, link[1])
				}
			}
		}
	}

	var archive, deb bytes.Buffer
	check(t, r.archive(&archive))
	f(unpack(t, &archive), r.name()+"/docs/manual/README.md")

	check(t, r.linuxPackage("deb")(&deb))
	members := ar.NewReader(&deb)
	for name := ""; name != "data.tar.gz"; {
		h, err := members.Next()
		check(t, err)
		name = h.Name
	}
	f(unpack(t, members), "usr/share/doc/skylark/manual/README.md")
}

func TestLinksFollowTheirFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	check(t, os.MkdirAll("docs/manual", 0o755))
	p := placement{"docs/manual/a.md": "/doc/manual/a.md", "docs/manual/b.png": "/doc/manual/b.png",
		"README.md": "/doc/README.md", "deploy/alerts.yml": "/share/alerts.yml"}
	f := func(page, want string) {
		t.Helper()
		check(t, os.WriteFile("docs/manual/a.md", []byte(page), 0o644))
		got, err := p.read("docs/manual/a.md")
		check(t, err)
		if string(got) != want {
			t.Errorf("%s is installed as %s, want %s", page, got, want)
		}
	}
	f("[the\nlimits](../../README.md#limits)", "[the\nlimits](../README.md#limits)")
	f("[alerts](../../deploy/alerts.yml)", "[alerts](../../share/alerts.yml)")
	f("[log.go](../../store/log.go)", "`store/log.go`")
	f("[A test](../../store/log_test.go) checks", "A test (`store/log_test.go`) checks")
	f("the [proxy](../../proxy)", "the proxy (`proxy`)")
	for _, same := range []string{"![picture](b.png)", "[here](#limits)", "[Go](https://go.dev/doc)"} {
		f(same, same)
	}
}
