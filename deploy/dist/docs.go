package main

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// topPages are the pages in the root of the checkout, to which the manual links.
var topPages = []string{"README.md", "README.zh-CN.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"}

// pageLink matches a link to a file, and captures its text, its path and its anchor.
var pageLink = regexp.MustCompile(`\[([^\[\]]*)\]\(([^):#]+)(#[^)]*)?\)`)

// placement says where each file of the checkout is installed.
type placement map[string]string

// newPlacement takes the destinations of files and of whole directories.
func newPlacement(places map[string]string) (placement, error) {
	p := placement{}
	for from, to := range places {
		err := filepath.WalkDir(from, func(file string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				p[file] = to + strings.TrimPrefix(file, from)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return p, nil
}

// read returns a file as it is installed. The links of a page follow the files to their new places. A link to a file
// that is not installed, such as source code, becomes text that names the file.
func (p placement) read(file string) ([]byte, error) {
	content, err := os.ReadFile(file)
	if err != nil || path.Ext(file) != ".md" {
		return content, err
	}
	page := pageLink.ReplaceAllStringFunc(string(content), func(link string) string {
		parts := pageLink.FindStringSubmatch(link)
		text, target, anchor := parts[1], path.Join(path.Dir(file), parts[2]), parts[3]
		if place, ok := p[target]; ok {
			relative, _ := filepath.Rel(path.Dir(p[file]), place) // cannot fail, since a placement has one root
			return "[" + text + "](" + relative + anchor + ")"
		}
		if strings.HasSuffix("/"+target, "/"+strings.Trim(text, "`")) && strings.ContainsAny(text, "./") {
			return "`" + target + "`" // the text was the file's name
		}
		return text + " (`" + target + "`)"
	})
	return []byte(page), nil
}
