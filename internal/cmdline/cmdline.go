// Package cmdline has what all commands share: flag spellings, the output format, usage errors and exit codes.
package cmdline

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skylark/internal/nearest"
)

// Bench and BenchSuite make the commands of packages bench and bench/suite, which set them when they are imported. Those
// packages are public, so an exported constructor would put cobra into the API for ever.
var Bench, BenchSuite func() *cobra.Command

// Root returns the command `skylark` with the given commands.
func Root(commands ...*cobra.Command) *cobra.Command {
	root := Parent("skylark", "A message broker that takes the place of Apache RocketMQ", commands...)
	root.SilenceErrors, root.SilenceUsage, root.CompletionOptions.DisableDefaultCmd = true, true, true
	root.SetFlagErrorFunc(flagError)
	return root
}

// Parent returns a command that only holds others.
func Parent(name, about string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: about, Args: cobra.ArbitraryArgs, RunE: needVerb}
	cmd.AddCommand(commands...)
	return cmd
}

// Leaf returns a command that takes flags but no arguments.
func Leaf(name, about string, run func(*cobra.Command) error) *cobra.Command {
	return &cobra.Command{Use: name, Short: about, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return Usagef("%q is no flag", args[0])
			}
			return run(cmd)
		}}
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
	all := "; the commands are " + strings.Join(verbs, ", ")
	if len(args) == 0 {
		cmd.PrintErrln(cmd.UsageString())
		return Usagef("say what to do%s", all)
	}
	return Usagef("there is no command %q%s", args[0], cmp.Or(nearest.Hint(args[0], verbs), all))
}

func flagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 { // the flag belongs to a misspelt verb
		return needVerb(cmd, words)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
	return Usagef("%w%s", err, nearest.Hint(strings.TrimPrefix(err.Error(), "unknown flag: "), names))
}

// Completion returns the command that prints a completion script for the whole tree.
func Completion() *cobra.Command {
	return &cobra.Command{Use: "completion bash|zsh|fish", Short: "Print the shell's completion script",
		Example: "  source <(skylark completion bash)", ValidArgs: []string{"bash", "zsh", "fish"},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch root, out := cmd.Root(), cmd.OutOrStdout(); strings.Join(args, " ") {
			case "bash":
				return root.GenBashCompletionV2(out, true)
			case "zsh":
				return root.GenZshCompletion(out)
			case "fish":
				return root.GenFishCompletion(out, true)
			}
			return Usagef("name one shell: bash, zsh or fish")
		}}
}

// Output gives a command and those below it the flag -o.
func Output(cmd *cobra.Command, json *bool) {
	cmd.PersistentFlags().FuncP("output", "o", "`FORMAT` of the result: text (default) or json", func(format string) error {
		if *json = format == "json"; !*json && format != "text" && format != "table" {
			return errors.New("want text or json")
		}
		return nil
	})
	formats := cobra.FixedCompletions([]string{"text", "json"}, cobra.ShellCompDirectiveNoFileComp)
	_ = cmd.RegisterFlagCompletionFunc("output", formats) // the flag exists and is new
}

// JSONSwitch adds --json, a hidden spelling of -o json, to a command that was released with it.
func JSONSwitch(cmd *cobra.Command, json *bool) {
	cmd.PersistentFlags().BoolVar(json, "json", false, "")
	cmd.Flag("json").Hidden = true
}
