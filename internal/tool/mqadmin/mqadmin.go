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
	"skylark/internal/nearest"
	"skylark/internal/tool/cli"
	"skylark/internal/tool/cmdline"
	"skylark/internal/tool/ops"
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
		clusterCommands(), configCommands(), aclCommands())
}

// Command returns `skylark mqadmin`. The tree offers help and completion, and leaves Java's grammar to Main.
func Command() *cobra.Command {
	node := func(name, about string, path ...string) *cobra.Command {
		cmd := &cobra.Command{Use: name, Short: about, DisableFlagParsing: true}
		cmd.RunE = func(_ *cobra.Command, args []string) error {
			code := Main(cmd.Context(), slices.Concat(path, args), cmd.OutOrStdout(), cmd.ErrOrStderr())
			return cmdline.Exit(code, cmdline.ErrReported)
		}
		cmd.SetHelpFunc(func(*cobra.Command, []string) { _ = cmd.RunE(cmd, []string{"-h"}) })
		return cmd
	}
	top := node("mqadmin", "Run the commands of Java's mqadmin (also as mqadmin)")
	for _, c := range commands() {
		cmd := node(c.name, c.about, c.name)
		cmd.ValidArgsFunction = c.completeOption
		top.AddCommand(cmd)
	}
	return top
}

func (cmd command) completeOption(_ *cobra.Command, _ []string, word string) (names []string, _ cobra.ShellCompDirective) {
	for spec := range strings.FieldsSeq(cmd.allOptions()) {
		if name := "--" + optionSyntax.FindStringSubmatch(spec)[2]; word != "" && strings.HasPrefix(name, word) {
			names = append(names, name)
		}
	}
	return names, cobra.ShellCompDirectiveDefault
}

// Main runs a command line and returns the exit code.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if len(args) == 2 && args[0] == "help" {
		args = []string{args[1], "-h"}
	}
	if len(args) == 0 || slices.Contains([]string{"help", "-h", "--help"}, args[0]) {
		fmt.Fprintln(stdout, "The commands are listed below. `mqadmin help COMMAND` shows the options.")
		for _, c := range commands() {
			fmt.Fprintf(stdout, "   %-35s %s\n", c.name, c.about)
		}
		return cli.ExitOK
	}
	var names []string
	for _, c := range commands() {
		if names = append(names, c.name); !strings.EqualFold(c.name, args[0]) {
			continue
		}
		err := c.execute(ctx, args[1:], stdout, stderr)
		if resp, ok := errors.AsType[*client.ResponseError](err); ok {
			err = fmt.Errorf("CODE: %d  DESC: %w", resp.Code, err)
		}
		if cli.ExitCode(err) != cli.ExitOK {
			fmt.Fprintf(stderr, "%s command failed: %s\n", c.name, cmdline.Printable(err.Error(), "\n"))
		}
		return cli.ExitCode(err)
	}
	fmt.Fprintf(stderr, "The sub command %s not exist%s\n", args[0], cmp.Or(nearest.Hint(args[0], names), "."))
	return cli.ExitUsage
}

func (cmd command) execute(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, target, err := cmd.parse(args, stdout)
	if err != nil {
		return err
	}
	defer target.Client.Close()
	for {
		c := &call{Session: ops.NewSession(target), options: o, ctx: ctx, out: stdout}
		if err := cmp.Or(cmd.run(c), cli.Warn(stderr, c.Session)); !o.has("interval") || err != nil && err != cli.ErrPartial {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Duration(max(o.number("interval"), 1)) * time.Second):
		}
	}
}
