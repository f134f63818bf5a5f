//go:build interop

package deploy

import (
	"os"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
)

// blocks returns the shell commands of a page of the manual.
func (s *site) blocks(page string) (all []string) {
	text, err := os.ReadFile(s.checkout("docs/manual/" + page))
	require.NoError(s.t, err)
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(text, -1) {
		all = append(all, string(block[1]))
	}
	return all
}

// tryGuide runs the production guide, a backup and a restore with the deb in the site's directory. The functions between
// them are in testdata/checks.sh.
func (s *site) tryGuide() {
	backup, kit := s.blocks("backup.md"), s.checkout("test/deploy/testdata")
	require.Len(s.t, backup, 2)
	script := strings.Join([]string{". '" + kit + "/checks.sh'", strings.Join(s.blocks("production.md"), ""),
		"check_secured; check_monitored; prepare_backup", backup[0], "check_failover", backup[1], "check_restored"}, "\n")
	require.NoError(s.t, os.WriteFile(s.dir+"/guide.sh", []byte(script), 0o600))
	s.output("timeout", "--signal=KILL", "8m", "unshare", "--net", "--pid", "--mount-proc", "--kill-child", kit+"/hosts",
		"bash", "-ex", "-o", "pipefail", "guide.sh")
}
