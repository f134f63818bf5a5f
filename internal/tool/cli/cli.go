// Package cli is `skylark admin`: one command for each operation of package ops.
package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skylark/admin"
	"skylark/internal/nearest"
	"skylark/internal/tool/ops"
)

// The exit codes.
const (
	ExitOK = iota
	ExitFailed
	ExitUsage
	ExitNotFound
	ExitDenied
	ExitPartial
)

// ExitCode returns the exit code for an error of package ops, or for nil.
func ExitCode(err error) int {
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return ExitOK
	case errors.Is(err, admin.ErrUsage):
		return ExitUsage
	case errors.Is(err, ErrPartial):
		return ExitPartial
	}
	return map[ops.Kind]int{ops.Failed: ExitFailed, ops.Invalid: ExitUsage, ops.NotFound: ExitNotFound,
		ops.Denied: ExitDenied}[ops.KindOf(err)]
}

// ErrPartial says that a result was printed without the share of some server.
var ErrPartial = errors.New("the result is incomplete")

// Terminal is where a command reads and writes.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	// Interactive reports that a person can answer questions.
	Interactive bool
}

var nouns = map[string]string{"cluster": "Brokers and their state", "topic": "Topics",
	"group":   "Consumer groups and their lag",
	"message": "Find, follow and send messages", "dlq": "Dead letters", "timer": "Delayed messages",
	"transaction": "Undecided transactions", "client": "Producers and consumers", "config": "The brokers' settings",
	"user": "Users", "policy": "The users' rights", "audit": "The audit log"}

// Main runs a command line that begins with "admin", or with the shell's request for completions, and returns the exit code.
// siblings are the program's other commands.
func Main(ctx context.Context, args []string, term Terminal, siblings ...string) int {
	root := &cobra.Command{Use: "skylark", SilenceErrors: true, SilenceUsage: true}
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(flagError)
	root.SetOut(term.Out)
	root.SetErr(term.Err)
	root.SetArgs(args)
	root.AddCommand(newAdmin(&runner{term: term}))
	for _, name := range siblings {
		root.AddCommand(&cobra.Command{Use: name, RunE: needVerb})
	}
	err := root.ExecuteContext(ctx)
	code := ExitCode(err)
	if code != ExitOK {
		fmt.Fprintln(term.Err, "skylark admin:", Printable(strings.TrimPrefix(err.Error(), "admin: "), "\n"))
	}
	return code
}

func newAdmin(r *runner) *cobra.Command {
	top := &cobra.Command{Use: "admin", Short: "Inspect and change a Skylark or RocketMQ cluster", RunE: needVerb,
		Long: "Inspect and change a Skylark or RocketMQ cluster.\n\n" +
			"Exit codes: 0 done, 1 failed, 2 wrong input, 3 not found, 4 denied, 5 a server's share is missing.",
		Example: "  skylark admin topic list -n 10.0.0.7:9876 -o json\n  skylark admin group diagnose billing"}
	r.addFlags(top)
	parents := map[string]*cobra.Command{}
	for noun, about := range nouns {
		parents[noun] = &cobra.Command{Use: noun, Short: about, RunE: needVerb}
		top.AddCommand(parents[noun])
	}
	for _, op := range ops.Catalog() {
		noun, verb, _ := strings.Cut(op.Name, " ")
		cmp.Or(parents[noun], top).AddCommand(r.newCommand(cmp.Or(verb, noun), op))
	}
	for name, about := range map[string]string{"handover": "Move the master role, or drain a broker",
		"controller": "List and change the controllers"} {
		top.AddCommand(&cobra.Command{Use: name, Short: about, DisableFlagParsing: true,
			RunE: func(cmd *cobra.Command, args []string) error {
				return admin.Main(cmd.Context(), append([]string{name}, args...), r.term.Out, r.term.Err)
			}})
	}
	top.AddCommand(newCompletion())
	return top
}

// needVerb runs when the words so far name no command.
func needVerb(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "help" {
		about, _, _ := cmd.Find(args[1:]) // the nearest command
		return about.Help()
	}
	var verbs []string
	for _, c := range cmd.Commands() {
		verbs = append(verbs, c.Name())
	}
	if len(args) == 0 {
		cmd.PrintErrln(cmd.UsageString())
		return ops.Invalidf("say what to do")
	}
	return ops.Invalidf("there is no command %q%s", args[0],
		cmp.Or(nearest.Hint(args[0], verbs), "; the commands are "+strings.Join(verbs, ", ")))
}

func flagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 { // the flag belongs to a misspelt verb
		return needVerb(cmd, words)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
	return ops.Invalidf("%v%s", err, nearest.Hint(strings.TrimPrefix(err.Error(), "unknown flag: "), names))
}

func newCompletion() *cobra.Command {
	return &cobra.Command{Use: "completion bash|zsh|fish", Short: "Print the shell's completion script",
		Example: "  source <(skylark admin completion bash)", ValidArgs: []string{"bash", "zsh", "fish"},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch root, out := cmd.Root(), cmd.OutOrStdout(); strings.Join(args, " ") {
			case "bash":
				return root.GenBashCompletionV2(out, true)
			case "zsh":
				return root.GenZshCompletion(out)
			case "fish":
				return root.GenFishCompletion(out, true)
			}
			return ops.Invalidf("name one shell: bash, zsh or fish")
		}}
}
