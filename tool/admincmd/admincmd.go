// Package admincmd declares `skylark admin` alone, for programs that do not want to link the servers.
package admincmd

import (
	"io"

	"github.com/spf13/cobra"

	"skylark/tool/internal/cli"
)

// New returns the command. It never prompts.
func New(stdout, stderr io.Writer) *cobra.Command {
	return cli.Command(cli.Terminal{Out: stdout, Err: stderr})
}
