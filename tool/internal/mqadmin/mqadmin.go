// Package mqadmin gives the operations of package ops the command names, options and output of Java's mqadmin, so that
// scripts keep working. As in Java, no command asks a question. Unlike Java, a command that fails has an exit code
// other than 0.
package mqadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skylark/client"
	"skylark/internal/cmdline"
	"skylark/internal/nearest"
	"skylark/internal/ops"
	"skylark/tool/internal/cli"
)

// command is one of Java's.
type command struct {
	name, about string
	// options are separated by spaces; see optionSyntax.
	options string
	run     func(*call) error
}

func commands() []command {
	return slices.Concat(topicCommands(), groupCommands(), offsetCommands(), messageCommands(), sendCommands(),
		clusterCommands(), configCommands(), aclCommands(), staticCommands(), controllerCommands(), liteCommands(),
		storageCommands(), exportCommands(), javaOnlyCommands())
}

// Command returns `skylark mqadmin`. Its commands parse their options themselves, in Java's grammar.
func Command() *cobra.Command {
	top := &cobra.Command{Use: "mqadmin", Short: "Run the commands of Java's mqadmin (also as mqadmin)",
		DisableFlagParsing: true, RunE: runUnmatched}
	top.SetHelpFunc(func(cmd *cobra.Command, _ []string) { _ = cmd.RunE(cmd, []string{"-h"}) })
	for _, c := range commands() {
		top.AddCommand(&cobra.Command{Use: c.name, Short: c.about, DisableFlagParsing: true, RunE: c.runAndReport,
			ValidArgsFunction: c.completeOption})
	}
	return top
}

// runUnmatched serves help, and the names of commands in another case, which Java takes too.
func runUnmatched(top *cobra.Command, args []string) error {
	if len(args) == 2 && args[0] == "help" {
		args = []string{args[1], "-h"}
	}
	if len(args) == 0 || slices.Contains([]string{"help", "-h", "--help"}, args[0]) {
		top.Println("The commands are listed below. `mqadmin help COMMAND` shows the options.")
		for _, c := range commands() {
			top.Printf("   %-35s %s\n", c.name, c.about)
		}
		return nil
	}
	var names []string
	for _, c := range commands() {
		if names = append(names, c.name); strings.EqualFold(c.name, args[0]) {
			return c.runAndReport(top, args[1:])
		}
	}
	top.PrintErrf("The sub command %s not exist%s\n", args[0], cmp.Or(nearest.Hint(args[0], names), "."))
	return cmdline.Exit(cli.ExitUsage, cmdline.ErrReported)
}

func (cmd command) runAndReport(node *cobra.Command, args []string) error {
	err := cmd.execute(node.Context(), args, node.OutOrStdout(), node.ErrOrStderr())
	if resp, ok := errors.AsType[*client.ResponseError](err); ok {
		err = fmt.Errorf("CODE: %d  DESC: %w", resp.Code, err)
	}
	if cli.ExitCode(err) != cli.ExitOK {
		node.PrintErrf("%s command failed: %s\n", cmd.name, cmdline.Printable(err.Error(), "\n"))
	}
	return cmdline.Exit(cli.ExitCode(err), cmdline.ErrReported)
}

func (cmd command) completeOption(_ *cobra.Command, _ []string, word string) (names []string, _ cobra.ShellCompDirective) {
	for spec := range strings.FieldsSeq(cmd.allOptions()) {
		if name := "--" + optionSyntax.FindStringSubmatch(spec)[2]; word != "" && strings.HasPrefix(name, word) {
			names = append(names, name)
		}
	}
	return names, cobra.ShellCompDirectiveDefault
}

func (cmd command) execute(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, target, err := cmd.parse(args, stdout)
	if err != nil {
		return err
	}
	defer target.Client.Close()
	for {
		c := &call{Session: ops.NewSession(target), options: o, ctx: ctx, out: stdout, warnings: stderr}
		if err := c.checkParent(); err != nil {
			return err
		}
		if err := cmp.Or(cmd.run(c), cli.Warn(stderr, c.Session)); !o.has("interval") || err != nil && err != cli.ErrPartial {
			return err
		}
		if !ops.Wait(ctx, time.Duration(max(o.number("interval"), 1))*time.Second) {
			return nil
		}
	}
}
