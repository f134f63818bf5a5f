// Package buildinfo tells which build of Skylark this is.
package buildinfo

import (
	"cmp"
	"runtime/debug"
	"strings"
)

// version and commit are set by make.
var version, commit string

// Read returns the version and the commit. Either is "unknown" if the build was made without Git.
func Read() (string, string) {
	var stampedVersion, stampedCommit string
	if info, ok := debug.ReadBuildInfo(); ok {
		stampedVersion = strings.TrimPrefix(info.Main.Version, "(devel)")
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				stampedCommit = s.Value
			}
		}
	}
	return cmp.Or(version, stampedVersion, "unknown"), cmp.Or(commit, stampedCommit, "unknown")
}
