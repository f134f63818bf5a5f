package cmdline

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"skylark/client"
)

type typedKey struct{}

// Typed returns the command line of a running command as the user spelt it.
func Typed(cmd *cobra.Command) []string {
	return append([]string{"skylark"}, cmd.Context().Value(typedKey{}).([]string)...)
}

func execute(ctx context.Context, root *cobra.Command, args []string, stdout, stderr io.Writer) (*cobra.Command, error) {
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.SetArgs(append([]string{}, normalize(root, args)...)) // for nil, cobra would read os.Args
	return root.ExecuteContextC(context.WithValue(ctx, typedKey{}, args))
}

// Main runs a command line, prints its error and returns the exit code. A tree runs only once.
func Main(ctx context.Context, root *cobra.Command, args []string, stdout, stderr io.Writer) int {
	cmd, err := execute(ctx, root, args, stdout, stderr)
	if err != nil && !errors.Is(err, ErrReported) {
		text := err.Error()
		for word := range strings.FieldsSeq(cmd.CommandPath()) {
			text = strings.TrimPrefix(text, word+": ")
		}
		fmt.Fprintf(stderr, "%s: %s\n", cmd.CommandPath(), Printable(text, "\n"))
	}
	return ExitCode(err)
}

// Call runs one top-level command for a Go program. Help goes to stderr and returns flag.ErrHelp. A wrong flag or
// argument returns an error that wraps errUsage.
func Call(ctx context.Context, cmd *cobra.Command, args []string, stdout, stderr io.Writer, errUsage error) error {
	var helped error
	root := Root(cmd)
	help := root.HelpFunc()
	root.SetHelpFunc(func(about *cobra.Command, args []string) {
		about.SetOut(stderr)
		help(about, args)
		helped = flag.ErrHelp
	})
	_, err := execute(ctx, root, append([]string{cmd.Name()}, args...), stdout, stderr)
	_, refused := errors.AsType[*client.ResponseError](err)
	if ExitCode(err) == ExitUsage && !refused && !errors.Is(err, errUsage) {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	return cmp.Or(err, helped)
}

// ExitUsage is the exit code of every command for a wrong flag or argument.
const ExitUsage = 2

type exitError struct {
	error
	code int
}

func (e *exitError) Unwrap() error { return e.error }

// ErrReported is the error of a command that has printed its outcome itself.
var ErrReported = errors.New("see the output")

// Exit gives an error an exit code other than 1. It returns nil for the code 0.
func Exit(code int, err error) error {
	if code == 0 {
		return nil
	}
	return &exitError{err, code}
}

// Usagef returns an error about a flag or an argument.
func Usagef(format string, args ...any) error { return Exit(ExitUsage, fmt.Errorf(format, args...)) }

// ExitCode returns the exit code for a command's error, or for nil.
func ExitCode(err error) int {
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.code
	} else if err != nil {
		return 1
	}
	return 0
}

// Printable escapes the characters with which users' text could control a terminal or forge a row, except those in keep.
func Printable(text, keep string) string {
	var b strings.Builder
	for _, c := range text {
		if unicode.IsGraphic(c) || strings.ContainsRune(keep, c) {
			b.WriteRune(c)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(c), "'"))
		}
	}
	return b.String()
}
