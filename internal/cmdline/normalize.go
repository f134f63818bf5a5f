package cmdline

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// POSIX is the annotation of a command whose arguments pflag reads as they are: -topic is -t opic, and no flag follows "--".
const POSIX = "posix"

// normalize rewrites a command line from the grammar of Go's package flag into that of pflag. Long and short names may have
// one dash or two, short flags do not combine, and "--" protects only the next argument.
func normalize(root *cobra.Command, args []string) []string {
	if last := len(args) - 1; last > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return slices.Concat(args[:1], normalize(root, args[1:last]), args[last:]) // the last word is unfinished
	}
	cmd, out, rest := findCommand(root, args)
	if _, posix := cmd.Annotations[POSIX]; posix || cmd.DisableFlagParsing {
		return args
	}
	var protected []string
	for i := 0; i < len(rest); i++ {
		arg, more := rest[i], i+1 < len(rest)
		switch f, value := lookup(cmd, arg); {
		case arg == "--":
			if i++; more {
				protected = append(protected, rest[i])
			}
		case !isFlag(arg) && protected != nil: // arguments keep their order
			protected = append(protected, arg)
		case !isFlag(arg):
			out = append(out, arg)
		case f == nil: // with one dash, pflag would read -nosuch as -n osuch
			return append(out, "--"+trimDashes(arg))
		case value != "" || f.NoOptDefVal != "":
			out = append(out, "--"+f.Name+value)
		case more:
			i++
			out = append(out, "--"+f.Name+"="+rest[i])
		default: // pflag reports the missing value
			return append(out, "--"+f.Name)
		}
	}
	if protected != nil {
		out = append(out, "--")
	}
	return append(out, protected...)
}

// findCommand separates the names of commands from the other words. Flags may come before a name.
func findCommand(cmd *cobra.Command, args []string) (_ *cobra.Command, path, rest []string) {
	for len(args) > 0 && cmd.HasSubCommands() && !cmd.DisableFlagParsing {
		arg, n := args[0], 1
		if arg == "--" && len(args) > 1 {
			arg, n = args[1], 2
		}
		if i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == arg }); i >= 0 {
			cmd, path, args = cmd.Commands()[i], append(path, arg), args[n:]
			continue
		}
		if args[0] == "--" || !isFlag(arg) {
			break
		}
		// As cobra does, assume that an unknown -x or --name has a value. A command further down may declare it.
		f, value := lookup(cmd, arg)
		if value == "" && (f != nil && f.NoOptDefVal == "" || f == nil && (len(arg) == 2 || arg[1] == '-')) {
			n = min(2, len(args))
		}
		rest, args = append(rest, args[:n]...), args[n:]
	}
	return cmd, path, append(rest, args...)
}

func isFlag(arg string) bool       { return len(arg) > 1 && arg[0] == '-' }
func trimDashes(arg string) string { return strings.TrimPrefix(strings.TrimPrefix(arg, "-"), "-") }

// lookup returns the flag that an argument names, or nil, and the argument's "=value" if it has one.
func lookup(cmd *cobra.Command, arg string) (_ *pflag.Flag, value string) {
	cmd.InitDefaultHelpFlag() // also adds the inherited flags
	name, _, _ := strings.Cut(trimDashes(arg), "=")
	if value = trimDashes(arg)[len(name):]; len(name) == 1 {
		return cmd.Flags().ShorthandLookup(name), value
	}
	return cmd.Flags().Lookup(name), value
}
